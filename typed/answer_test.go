package typed_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

func TestProblemKeepsCodeAndText(t *testing.T) {
	missing := typed.NewError("not_found", 404)
	for _, c := range []struct {
		err, is, isNot error
		text           string
	}{
		{fmt.Errorf("lot 7: %w", missing), missing, ringcore.ErrNotFound, "lot 7: not found"},
		{ringcore.Errorf(ringcore.CodeNotFound, "no lot"), ringcore.ErrNotFound, missing, "no lot"},
		{errors.New("broken"), ringcore.ErrService, missing, "broken"},
	} {
		passedOn := fmt.Errorf("step 1: %w", typed.ProblemOf(c.err))
		sent, _ := json.Marshal(typed.Answer[int]{Problem: typed.ProblemOf(passedOn)})
		var answer typed.Answer[json.RawMessage]
		if err := json.Unmarshal(sent, &answer); err != nil {
			t.Fatal(err)
		}
		_, got := answer.Result()
		if !errors.Is(got, c.is) || errors.Is(got, c.isNot) || got.Error() != "step 1: "+c.text {
			t.Errorf("%v has become %#v", c.err, got)
		}
	}
}

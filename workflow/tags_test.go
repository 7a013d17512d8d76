package workflow_test

import (
	"testing"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/decode"
)

// encoding/json ignores an option that it does not know. Such a field is stored, so it is no new name of a dropped one.
func TestUnknownTagOptionHoldsNoRun(t *testing.T) {
	type order struct {
		Count int `json:"count,omitnil"` //nolint:staticcheck // the unknown option is the point
	}
	if _, _, err := decode.Value[order](typed.JSON{}, []byte(`{"count":0,"dropped":1}`)); err != nil {
		t.Error(err)
	}
}

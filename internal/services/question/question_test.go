package question

import (
	"encoding/json"
	"testing"
)

func TestHeadQuotesATagAsJSONDoes(t *testing.T) {
	tags := []string{"", "workflow.1a.77", "ü", "\u2028", "\xff"}
	for b := range rune(128) {
		tags = append(tags, "a"+string(b))
	}
	for _, tag := range tags {
		quoted, _ := json.Marshal(tag)
		if got, want := string(Head([]byte("m"), tag)), `m{"tag":`+string(quoted); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

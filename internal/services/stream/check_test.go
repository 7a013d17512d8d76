package stream

import (
	"iter"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
)

func TestSubscriberGoesOnUnderAnOlderLeader(t *testing.T) {
	older := func(at Position) iter.Seq2[[]byte, error] {
		return func(yield func([]byte, error) bool) {
			if at.Seen != "" {
				yield(nil, wire.Errorf(wire.BadRequest, "there is no field seen"))
				return
			}
			yield(at.Args(), nil)
		}
	}
	var got []string
	for reply := range Replies(Position{After: "3", Seen: "17"}, older) {
		got = append(got, string(reply))
	}
	if !slices.Equal(got, []string{`{"after":"3"}`}) {
		t.Errorf("replies %q", got)
	}
}

func TestSeenIsNotTakenFromAValue(t *testing.T) {
	for reply, want := range map[string]string{
		`[]`:                        "",
		`[{"id":"1","seen":"17"}]`:  "17",
		`[{"id":"1","value":"17"}]`: "",
		`[{"id":"1","value":{"a":1,"seen":"17"}}]`: "",
		`[{"id":"1","value":",\"seen\":\"17"}]`:    "",
	} {
		if got := SeenIn([]byte(reply)); got != want {
			t.Errorf("%s: %q, want %q", reply, got, want)
		}
	}
}

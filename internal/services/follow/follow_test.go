package follow

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// script is a source whose requests have the given results in turn: a reply, or the name of a code. The last repeats.
type script struct {
	results []string
	log     []string
}

func (s *script) next(request string) ([]byte, error) {
	result := s.results[0]
	if s.log = append(s.log, request); len(s.results) > 1 {
		s.results = s.results[1:]
	}
	for _, code := range []wire.Code{wire.NotFound, wire.Unavailable, wire.NotSupported, wire.Forbidden, wire.BadRequest} {
		if result == code.String() {
			return nil, &wire.Error{Code: code}
		}
	}
	return []byte(result), nil
}

func (s *script) source() Source {
	return Source{
		Query: func(_ context.Context, c wire.Call) ([]byte, error) { return s.next("r=" + c.Quorum.String()) },
		Await: func(_ context.Context, _ wire.Call, done func([]byte, error)) { done(s.next("wait")) },
	}
}

func TestReplies(t *testing.T) {
	for _, c := range []struct{ name, results, requests, yields string }{
		{"waits while that works", "a b not_found c forbidden", "r=quorum wait wait wait wait r=quorum", "a b not_found c forbidden"},
		{"queries after a failed wait", "a unavailable unavailable b forbidden", "r=quorum wait r=quorum r=quorum wait r=quorum", "a b forbidden"},
		{"drops repeats", "a a a not_supported a b forbidden", "r=quorum wait r=quorum wait r=quorum wait wait r=quorum", "a b forbidden"},
		{"reports a failure at first", "unavailable unavailable a forbidden", "r=quorum r=quorum r=quorum wait r=quorum", "unavailable a forbidden"},
		{"lowers a quorum that is refused", "bad_request a forbidden", "r=quorum r=1 wait r=1", "a forbidden"},
		{"ends at a bad request", "bad_request", "r=quorum r=1", "bad_request"},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				s, yields := &script{results: strings.Fields(c.results)}, ""
				for reply, err := range Replies(t.Context(), s.source(), wire.Call{Quorum: 1}) {
					if yields += " " + string(reply); err != nil {
						yields += err.Error()
					}
				}
				if requests := strings.Join(s.log, " "); requests != c.requests || yields != " "+c.yields {
					t.Errorf("requests %q yield %q, want %q and %q", requests, yields, c.requests, c.yields)
				}
			})
		})
	}
}

func TestExpectedReplySavesTheFirstQuery(t *testing.T) {
	for results, want := range map[string]string{"b": "wait", "not_supported b": "wait r=quorum", "unavailable a b": "wait r=quorum wait"} {
		bubble.Run(t, func(t *testing.T) {
			s := &script{results: strings.Fields(results)}
			began := time.Now()
			for reply, err := range Replies(Expecting(t.Context(), "k", []byte("a")), s.source(), wire.Call{Key: []byte("k")}) {
				if string(reply) != "b" || err != nil {
					t.Errorf("%s: the first reply is %q, %v", results, reply, err)
				}
				break
			}
			if got := strings.Join(s.log, " "); got != want || time.Since(began) > 0 {
				t.Errorf("%s: requests %q in %v, want %q at once", results, got, time.Since(began), want)
			}
		})
	}
}

func TestOutagesAreReportedEachMinute(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Second)
		defer cancel()
		s, began, got := &script{results: []string{"a", "unavailable"}}, time.Now(), ""
		for _, err := range Replies(ctx, s.source(), wire.Call{}) {
			got += fmt.Sprintf("%v: %v; ", time.Since(began).Round(10*time.Second), err)
		}
		if want := "0s: <nil>; 1m0s: unavailable; 2m0s: unavailable; 2m30s: context deadline exceeded; "; got != want || len(s.log) > 400 {
			t.Errorf("%d requests yield %q, want %q", len(s.log), got, want)
		}
	})
}

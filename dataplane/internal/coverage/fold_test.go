package coverage

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A fold gives one partition once, merged from a majority, without what is deleted.
func TestFold(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, abc("a", "b", "c"), "a", "b", "c", "x")
		c.fill(3, "a", "b", "c")
		for _, id := range []ring.NodeID{"a", "c"} {
			c.nodes[id].put(3, "3/001", "", 9, true)
		}
		for _, at := range []ring.NodeID{"a", "b", "x"} {
			var got []string
			err := c.nodes[at].cover.Fold(t.Context(), testService, 3, nil, func(it *wire.Item) error {
				got = append(got, string(it.Key))
				return nil
			})
			wantOK(t, err)
			if !slices.Equal(got, []string{"3/000", "3/002"}) {
				t.Errorf("at %s: %v", at, got)
			}
		}
		r := c.nodes["a"].cover
		wantCode(t, r.Fold(t.Context(), "nobody", 3, nil, nil), wire.NotFound, "no service")
		wantCode(t, r.Fold(t.Context(), testService, 99, nil, nil), wire.NotFound, "no partition")
		enough := errors.New("enough")
		if err := r.Fold(t.Context(), testService, 3, nil, func(*wire.Item) error { return enough }); err != enough {
			t.Errorf("%v", err)
		}
	})
}

// A replica that fails before the first item is replaced; one that fails later ends the
// fold, because what another one goes on with is of another moment.
func TestFoldIsNotResumed(t *testing.T) {
	for failAt, want := range map[int]int{0: 20, 7: 0} {
		bubble.Run(t, func(t *testing.T) {
			c := newFakeCluster(t, 3, abc("a", "b", "c"), "a", "b", "c")
			c.fill(20, "a", "b", "c")
			var breaks atomic.Int32
			c.nodes["a"].local.coverGate = func(_ *wire.CoverCall, n int) error {
				if n == failAt && breaks.Add(1) == 1 {
					return errors.New("disk")
				}
				return nil
			}
			c.nodes["c"].down.Store(true)
			got := 0
			err := c.nodes["a"].cover.Fold(t.Context(), testService, 3, nil, func(*wire.Item) error { got++; return nil })
			if want > 0 && (err != nil || got != want) || want == 0 && err == nil || breaks.Load() == 0 {
				t.Errorf("failed at %d: %d items, %v, %d breaks", failAt, got, err, breaks.Load())
			}
		})
	}
}

// Too few replicas: the fold says so, and gives nothing.
func TestFoldNeedsAMajority(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, abc("a", "b", "c"), "a", "b", "c")
		c.fill(2, "a", "b", "c")
		c.nodes["b"].down.Store(true)
		c.nodes["c"].down.Store(true)
		err := c.nodes["a"].cover.Fold(t.Context(), testService, 3, nil, func(*wire.Item) error { t.Error("an item"); return nil })
		wantCode(t, err, wire.Unavailable, "too few of its replicas")
	})
}

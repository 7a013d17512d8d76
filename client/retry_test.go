package client

import (
	"cmp"
	"errors"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A retry carries the id of the first try. It has an age only in an exact bucket: older nodes have none of
// those, and would misread it.
func TestRetryOfALostCommand(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		for _, exact := range []bool{true, false} {
			f := newCluster(t, 3, 3)
			f.change(func(r *ring.Ring) { r.Policy.Default.Exact = exact })
			calls := make(chan wire.Call, 100)
			f.setRefuse(func(_ *node, frame *wire.Frame) (wire.Code, string) {
				if call, err := wire.ParseCall(frame.Body); err == nil {
					calls <- call
				}
				return wire.OK, ""
			})
			owner := f.owner("a", 0)
			owner.set(func() { owner.drop = true })
			put(t, f.client(), "a", "1")
			if first, retry := <-calls, <-calls; first.ID != retry.ID || first.Age != 0 || (retry.Age > 0) != exact {
				t.Errorf("exact %v: sent %+v, then %+v", exact, first, retry)
			}
		}
	})
}

func TestRefusedRetryIsMaybe(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		for _, code := range []wire.Code{wire.Maybe, wire.Unavailable, wire.Forbidden, wire.DiskFull, wire.WrongCluster, wire.NotMember} {
			f := newCluster(t, 3, 3)
			f.change(func(r *ring.Ring) { r.Policy.Default.Exact = true })
			owner := f.owner("a", 0)
			owner.set(func() { owner.drop = true })
			f.setRefuse(func(*node, *wire.Frame) (wire.Code, string) { return code, "" })
			if _, err := f.client().Increment(t.Context(), "b", []byte("a"), 1, WriteOptions{}); !errors.Is(err, ErrMaybe) {
				t.Errorf("after %v: %v", code, err)
			}
		}
	})
}

// No log need know the first try of a blind write, even if the client takes its bucket for exact. So no answer to its retry can
// say that it has had no effect.
func TestFailedRetryOfABlindWriteLeavesItsOutcomeOpen(t *testing.T) {
	t.Run("quorum", func(t *testing.T) { failRetriesOfBlindWrites(t, false) })
	t.Run("exact", func(t *testing.T) { failRetriesOfBlindWrites(t, true) })
}

func failRetriesOfBlindWrites(t *testing.T, exact bool) {
	bubble.Run(t, func(t *testing.T) {
		for first, want := range map[wire.Code]error{wire.Maybe: ErrMaybe, wire.QuorumNotMet: ErrQuorum, wire.Moved: nil} {
			for _, retry := range []wire.Code{wire.Refused, wire.Forbidden, wire.BadRequest, wire.ClockAhead, wire.Internal} {
				f := newCluster(t, 3, 3)
				f.change(func(r *ring.Ring) { r.Policy.Default.Exact = exact })
				next := first
				f.setRefuse(func(_ *node, frame *wire.Frame) (code wire.Code, _ string) {
					if frame.Op == wire.OpCommand {
						code, next = next, retry
					}
					return code, ""
				})
				err := f.client().Put(t.Context(), "b", []byte("a"), []byte("1"), WriteOptions{})
				if !errors.Is(err, cmp.Or[error](want, &Error{Code: retry})) {
					t.Errorf("after %v and %v: %v", first, retry, err)
				}
			}
		}
	})
}

func TestExactReadsGoToTheFirstReplica(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 3, 3)
		f.change(func(r *ring.Ring) { r.Policy.Default.Exact = true })
		c := f.client()
		v, r := c.view.Load(), readRequest("b", nil, nil, &ReadOptions{})
		for p := range ring.Partition(fakeQ) {
			if got := c.first(v, p, &r); got != v.peers[v.ring.Owner(p)] {
				t.Errorf("partition %d is read at %s", p, got.name)
			}
		}
	})
}

// Otherwise each step of a transaction would wait for that node to give up.
func TestCutOffLeaderIsAvoided(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 3, 3)
		f.change(func(r *ring.Ring) { r.Policy.Default.Exact = true })
		c, isolated := f.client(), f.owner("a", 0)
		f.setRefuse(func(n *node, _ *wire.Frame) (wire.Code, string) {
			if n == isolated {
				return wire.QuorumNotMet, "reached 1 of 2"
			}
			return wire.OK, ""
		})
		asksIt := func() bool {
			before := isolated.count(wire.OpCommand)
			put(t, c, "a", "1")
			return isolated.count(wire.OpCommand) > before
		}
		eventually(t, "the node is avoided", func() bool { return !asksIt() })
		eventually(t, "it is tried again", asksIt)
	})
}

// A service without a leader answers every retry with Maybe, which must not hide why the first try failed.
func TestRetryKeepsTheQuorumError(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 3, 3)
		f.change(func(r *ring.Ring) { r.Policy.Default.Exact = true })
		f.setRefuse(func(_ *node, frame *wire.Frame) (wire.Code, string) {
			if call, _ := wire.ParseCall(frame.Body); call.Age > 0 {
				return wire.Maybe, "only a leader could tell"
			}
			return wire.QuorumNotMet, "reached 2 of 3"
		})
		if _, err := f.client().Increment(t.Context(), "b", []byte("a"), 1, WriteOptions{Timeout: time.Minute}); !errors.Is(err, ErrQuorum) {
			t.Error(err)
		}
	})
}

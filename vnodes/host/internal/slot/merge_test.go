package slot_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// longerValue merges by the longer value.
type longerValue struct{ hosttest.Vnode }

func (*longerValue) Merge(_ []byte, have, incoming vnodes.Record) vnodes.Record {
	merged, newer := have, have.Stamp
	if incoming.Stamp.Compare(newer) > 0 {
		newer = incoming.Stamp
	}
	if len(incoming.Value) > len(have.Value) || len(incoming.Value) == len(have.Value) && bytes.Compare(incoming.Value, have.Value) > 0 {
		merged = incoming
	}
	merged.Stamp = newer
	return merged
}

// judge is a longerValue that knows which new writes are hidden.
type judge struct{ longerValue }

func (*judge) Superseded(_ []byte, have, fresh vnodes.Record) bool {
	if len(fresh.Value) == 0 {
		panic("as told")
	}
	return len(have.Value) > len(fresh.Value)
}

// A Merger takes any new write, unless it says itself that one would be hidden.
func TestSupersededByAMergersJudgement(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		now := clock.Time(time.Now())
		long := vnodes.Record{Stamp: vnodes.Stamp{Time: now - 5, Node: 2}, Value: []byte("long")}
		short := vnodes.Record{Stamp: vnodes.Stamp{Time: now, Node: 3}, Value: []byte("x")}
		longer := vnodes.Record{Stamp: vnodes.Stamp{Time: now - 9, Node: 3}, Value: []byte("longer")}
		for name, c := range map[string]struct {
			vnode        vnodes.Vnode
			short, empty wire.Code
		}{
			"merger": {new(longerValue), wire.OK, wire.OK},
			"judge":  {new(judge), wire.Superseded, wire.Internal},
		} {
			_, n := hosttest.OneNode(t, 3, func(ring.Partition) vnodes.Vnode { return c.vnode })
			for _, step := range []struct {
				r     vnodes.Record
				flags wire.Flags
				want  wire.Code
			}{{long, wire.FlagFresh, wire.OK}, {short, wire.FlagFresh, c.short}, {short, 0, wire.OK}, {longer, wire.FlagFresh, wire.OK}, {vnodes.Record{Stamp: short.Stamp}, wire.FlagFresh, c.empty}} {
				if got := n.Effect("a", step.r, step.flags); got.Code != step.want {
					t.Errorf("%s, %q: %v, want %v", name, step.r.Value, got, step.want)
				}
			}
			n.MustGet("a", "longer")
		}
	})
}

package diskqueue

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
)

func TestWriteRateFollowsTheMajorityForEachClass(t *testing.T) {
	w := Rates{Env: &env.Env{Node: "a", Valve: new(pressure.Valve), Config: env.Config{Up: func(ring.NodeID) bool { return true }}}}
	three := new(consensus.Config)
	three.Members = []ring.Replica{{Node: "a"}, {Node: "b"}, {Node: "c"}}
	bubble.Run(t, func(t *testing.T) {
		w.Env.Valve.Hear(pressure.Report{Node: "b", Share: 1000})
		w.Env.Valve.Hear(pressure.Report{Node: "c", Share: 10})
		r := &wire.Request{Op: wire.OpCommand, Exact: true}
		for want, log := range map[pressure.Rate]Replication{1000: {}, 10: {Lagging: [ring.MaxReplicas]bool{1: true}}, 0: {Stalled: true}} {
			if got := w.allowed(r, three, &log); got != want {
				t.Errorf("with %+v the rate is %v, want %v", log, got, want)
			}
		}
		check := func(class Class, after time.Duration, runs bool) {
			t.Helper()
			if wait := w.Claim(class, r, three, new(Replication), time.Now().Add(after)); (wait == 0) != runs {
				t.Errorf("after %v class %d waits for %v", after, class, wait)
			}
		}
		check(Callers, 0, true)
		w.charge(Callers, 1000)
		check(Finishing, 0, true)
		check(Callers, time.Second/2, false)
		check(Callers, time.Second, true)
		r.Exact = false // one of three coordinators
		w.charge(Callers, 1000)
		check(Callers, 3500*time.Millisecond, false)
		check(Callers, 4*time.Second, true)
	})
}

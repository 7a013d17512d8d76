package random

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/workload"
)

// wrongClocks sets the clocks of all nodes to one wrong time, and back. Timers must be punctual in both times. The
// load's checks find a write that is lost or overtaken, also in the episodes after this one.
func (r *run) wrongClocks() {
	skew := testcluster.Pick(r.rand, []time.Duration{10 * time.Second, 20 * time.Minute, 5 * time.Hour, 365 * 24 * time.Hour})
	if slices.Contains(r.kinds, workload.Watcher) { // its feed lasts an hour
		skew = min(skew, 20*time.Minute)
	}
	if slices.Contains(r.kinds, workload.Locks) { // a step forward ends them early, and their check allows for 4 s
		skew = 3 * time.Second
	}
	r.awaitRelay()
	r.setClocks(testcluster.Pick(r.rand, []time.Duration{skew, -skew}))
	r.awaitRelay()
	r.setClocks(0)
	r.fault()
	r.holdBriefly()
}

// setClocks sets all clocks, one after the other or while the nodes are down, and checks that the cluster follows.
func (r *run) setClocks(skew time.Duration) {
	nodes, reboot := r.c.Nodes(), r.rand.IntN(2) == 0
	r.c.Logf("all clocks are off by %v, with a restart: %v", skew, reboot)
	r.load.SetPause(busy)
	for _, n := range nodes {
		if reboot {
			r.c.Kill(n)
		}
		r.c.Machine(n).SetClock(skew)
		r.sleep(time.Millisecond, time.Second)
	}
	if reboot {
		for _, n := range nodes {
			_, err := r.c.TryRestart(n)
			r.c.Must(err)
		}
	}
	r.hold(2 * time.Second)
	r.load.SetPause(quiet)
	testcluster.Within(r.t, r.promised(70*time.Second), "the cluster's time follows the clocks", func() error {
		s, err := r.running().Admin().Status(r.ctx())
		if err != nil || s.Healthy && (time.Until(s.Clock.Time)-skew).Abs() < 2*time.Second+r.trips(2) {
			return err
		}
		if s.Healthy && len(s.Clock.Doubts) == 0 && skew.Abs() > time.Minute {
			r.t.Errorf("the cluster's time is %v off its clocks, and status is silent", time.Until(s.Clock.Time)-skew)
		}
		time.Sleep(time.Second)
		return fmt.Errorf("%s, %q", s.Level, s.Warnings)
	})
	r.wantPunctual()
}

// wantPunctual sets a timer, which must fire neither early nor late.
func (r *run) wantPunctual() {
	const key = "0"
	after := 3*time.Second + r.trips(2*roundtrip.Call)
	fired := func() bool {
		s, err := look.Do(r.t.Context(), r.running(), key, none{})
		r.c.Must(err)
		return !slices.Contains(s.Open, fmt.Sprint("timer ", s.Kicks))
	}
	r.load.SetPause(busy)
	r.relay.tried++
	_, err := kick.Do(r.t.Context(), r.running(), key, kickOff{key, after})
	r.c.Must(err)
	r.relay.acked++
	time.Sleep(after / 2)
	early := fired()
	time.Sleep(after)
	if early || !fired() {
		r.t.Errorf("a timer of %v is not punctual; it has fired early: %v", after, early)
	}
}

// awaitRelay waits until the relay has no timer. One from before a step back would keep its date.
func (r *run) awaitRelay() {
	r.relay.kicks.Wait()
	r.load.SetPause(quiet)
	testcluster.Within(r.t, time.Minute, "the relay is idle", func() error {
		for i := range relayKeys {
			if s, err := look.Do(r.t.Context(), r.running(), fmt.Sprint(i), none{}); err != nil || len(s.Open) > 0 {
				time.Sleep(time.Second)
				return fmt.Errorf("station %d has %q: %v", i, s.Open, err)
			}
		}
		return nil
	})
}

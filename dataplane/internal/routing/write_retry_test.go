package routing

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
)

// A write that too few slots have taken goes once more to those whose nodes are back by
// then: its caller hears of no fault that is over, whether the command may run twice or not.
func TestSlotThatIsBackGetsTheWrite(t *testing.T) {
	for name, x := range map[string]struct {
		hangs time.Duration // until b, which has got the effect, is given up; 0: it is down
		back  time.Duration // until c, which is down, is up again
		took  time.Duration // at most
	}{
		"while another one hangs": {900 * time.Millisecond, 300 * time.Millisecond, 930 * time.Millisecond},
		"unnoticed":               {0, 200 * time.Millisecond, 200*time.Millisecond + 200*time.Millisecond},
	} {
		for _, command := range []string{"put 1", "add"} {
			t.Run(name+", "+command, func(t *testing.T) {
				bubble.Run(t, func(t *testing.T) {
					c := newFakeCluster(t, 3, withOwners(abc("a", "b", "c"), "d", "e"), "a", "b", "c", "d", "e")
					c.nodes["b"].down.Store(x.hangs == 0)
					c.nodes["c"].down.Store(true)
					c.meddle = func(_, to ring.NodeID, h wire.Header, _ []byte) (wire.Frame, error, bool) {
						if to != "b" || h.Op != wire.OpEffect {
							return wire.Frame{}, nil, false
						}
						time.Sleep(x.hangs)
						return wire.Frame{}, wire.Errorf(wire.Maybe, "broke"), true
					}
					time.AfterFunc(x.back, func() { c.nodes["c"].down.Store(false) })
					begun := time.Now()
					_, err := c.command("a", command)
					wantOK(t, err)
					if took := time.Since(begun); took > x.took {
						t.Errorf("after %v", took)
					}
					if c.nodes["c"].value("k", "") == "" {
						t.Error("c has not got it")
					}
					time.Sleep(time.Minute)
					if c.nodes["a"].local.runs != 1 {
						t.Errorf("it ran %d times", c.nodes["a"].local.runs)
					}
				})
			})
		}
	}
}

// Of three nodes one has just gone, and another one is back but was not noticed yet: the
// third reaches nobody, and yet it is not disconnected, since the others' systems answer.
func TestWhoReachesSystemsIsNotCutOff(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, abc("a", "b", "c"), "a", "b", "c")
		c.nodes["a"].router.Absent = func(ring.NodeID) time.Duration { return time.Millisecond }
		c.nodes["b"].down.Store(true)
		c.nodes["c"].down.Store(true)
		time.AfterFunc(250*time.Millisecond, func() { c.nodes["c"].down.Store(false) })
		_, err := c.command("a", "put 1")
		wantOK(t, err)
	})
}

// A coordinator that reaches hardly anybody is disconnected itself: it says so at once, and
// whoever asks it asks another one.
func TestCutOffCoordinatorRefusesAtOnce(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, withOwners(abc("a", "b", "c"), "d", "e"), "a", "b", "c", "d", "e")
		for _, id := range []ring.NodeID{"b", "c", "d"} {
			c.nodes[id].down.Store(true)
		}
		begun := time.Now()
		_, err := c.command("a", "put 1")
		wantCode(t, err, wire.QuorumNotMet, "reached 1 of 2")
		if took := time.Since(begun); took > countFor {
			t.Errorf("after %v", took)
		}
	})
}

// A coordinator that is about to stop does not wait for replicas that may be back in a moment. So
// it does not have the last word either: who has asked it goes on until they are.
func TestCoordinatorThatStopsHasNotTheLastWord(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, withOwners(abc("a", "b", "c"), "d", "x"), "a", "b", "c", "d", "x")
		c.nodes["b"].down.Store(true)
		c.nodes["c"].down.Store(true)
		time.AfterFunc(3*time.Millisecond, c.nodes["a"].router.LastCalls)
		time.AfterFunc(50*time.Millisecond, func() { c.nodes["a"].down.Store(true) })
		time.AfterFunc(200*time.Millisecond, func() { c.nodes["b"].down.Store(false) })
		time.AfterFunc(250*time.Millisecond, func() { c.nodes["c"].down.Store(false) })
		_, err := c.command("x", "put 1")
		wantOK(t, err)
	})
}

// A replica that has just been started answers that it does not know the ring yet, for longer
// than the others try to bring it up to date. It gets the write all the same, and counts.
func TestReplicaThatDoesNotKnowTheRingYetIsWaitedFor(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, withOwners(abc("a", "b", "c"), "d", "e"), "a", "b", "c", "d", "e")
		c.nodes["c"].down.Store(true)
		ready := time.Now().Add(200 * time.Millisecond)
		c.meddle = func(_, to ring.NodeID, h wire.Header, _ []byte) (wire.Frame, error, bool) {
			return wire.Frame{Header: wire.Header{Code: wire.Behind}}, nil, to == "b" && h.Op == wire.OpEffect && time.Now().Before(ready)
		}
		_, err := c.command("a", "put 1")
		wantOK(t, err)
	})
}

func TestMinorityRunsOnlyBlindWritesThatCanSucceed(t *testing.T) {
	for name, x := range map[string]struct {
		w, pw wire.Quorum
		flags wire.CallFlags
		runs  int
	}{
		"majority":     {},
		"w=1":          {w: 1, runs: 1},
		"pw=2":         {w: 1, pw: 2},
		"sloppy":       {flags: wire.CallSloppy, runs: 1},
		"sloppy, w=3":  {w: 3, flags: wire.CallSloppy},
		"sloppy, pw=2": {pw: 2, flags: wire.CallSloppy},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				c := newFakeCluster(t, 3, withOwners(abc("a", "b", "c"), "d", "e"), "a", "b", "c", "d", "e")
				c.fail("down", []ring.NodeID{"b", "c", "e"})
				_, err := c.command("a", "put 1", want(x.w), wantPrimary(x.pw), flagged(x.flags))
				if x.runs == 0 {
					wantCode(t, err, wire.QuorumNotMet, "not met: reached")
				} else {
					wantOK(t, err)
				}
				time.Sleep(time.Minute)
				if runs := c.nodes["a"].local.runs; runs != x.runs {
					t.Errorf("it ran %d times, want %d", runs, x.runs)
				}
			})
		})
	}
}

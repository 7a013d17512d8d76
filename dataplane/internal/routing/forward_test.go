package routing

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/fact"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Who needs only a node that is away is refused at once. Where it is not known to be, or
// others of its replicas are there, he is kept waiting, since it may be back unnoticed.
func TestNoWaitForALongAbsentNode(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		var absent atomic.Int64 // nanoseconds
		for name, n := range map[string]int{"one replica": 1, "three": 3} {
			list := []string{"a", "b", "c"}[:n]
			c := newFakeCluster(t, n, withOwners(abc(list...), "f"), "a", "b", "c", "f", "x")
			for _, x := range c.nodes {
				x.router.Absent = func(ring.NodeID) time.Duration { return time.Duration(absent.Load()) }
			}
			for _, id := range list[n/2:] { // the owner, or two of three
				c.nodes[ring.NodeID(id)].down.Store(true)
			}
			for _, at := range []ring.NodeID{"x", "a"} {
				if at == "a" && n == 1 {
					continue
				}
				for _, known := range []bool{false, true} {
					absent.Store(0)
					if known {
						absent.Store(int64(longAbsence))
					}
					begun := time.Now()
					_, err := c.query(at)
					took := time.Since(begun)
					if !hasCode(err, wire.Unavailable) && !hasCode(err, wire.QuorumNotMet) {
						t.Errorf("%s: a read at %s ends with %v", name, at, err)
					}
					if waited := took >= cluster.Grace/2; waited == (known && n == 1) {
						t.Errorf("%s: a read at %s is refused after %v, known to be away: %v", name, at, took, known)
					}
				}
			}
		}
	})
}

// With one replica a fallback is asked for what an owner that is away has missed if a note
// says that somebody holds something, and not else; a write is brought to it all the same.
func TestFallbackIsAskedOnlyIfHintsAreHeld(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 1, withOwners(abc("a"), "f", "g"), "a", "f", "g", "x")
		held := false
		x := c.nodes["x"].router
		x.Absent = c.absent
		x.Held = func(ring.NodeID, uint32, ring.Partition) bool { return held }
		c.nodes["a"].down.Store(true)
		_, err := c.query("x")
		wantCode(t, err, wire.Unavailable, "")
		if n := c.frames("x>"); n > 0 {
			t.Errorf("%d frames were sent for what nobody holds", n)
		}
		_, err = c.command("x", "put 1")
		wantOK(t, err)
		held = true
		got, err := c.query("x")
		wantOK(t, err)
		if got != "1" {
			t.Errorf("read %q", got)
		}
	})
}

// justBack is the gate of a node that waits for hints, which take a second of the bubble's time.
func justBack(r *wire.Request) wire.Code {
	switch {
	case r.Op != wire.OpCommand:
		return wire.OK
	case r.Hasty:
		return wire.NotReadable
	}
	time.Sleep(time.Second)
	return wire.OK
}

// A node that is just back and waits for what others have taken for it holds no command that
// another one may run; if all are just back, they hold it until one is ready.
func TestReturnedNodeDefersToOthers(t *testing.T) {
	for name, back := range map[string][]ring.NodeID{"one": {"a"}, "all": {"a", "b", "c"}} {
		t.Run(name, func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				c := newFakeCluster(t, 3, abc("a", "b", "c"), "a", "b", "c")
				for _, id := range back {
					c.nodes[id].local.gate = justBack
				}
				begun := time.Now()
				got, err := c.command("a", "put 1")
				wantOK(t, err)
				if took := time.Since(begun); (took < time.Second) == (len(back) == 3) || took > 2*time.Second {
					t.Errorf("%q after %v", got, took)
				}
			})
		})
	}
}

// What it has left to another one, which does not know yet that it is back and so finds no
// majority, it runs itself when it is ready.
func TestReturnedNodeTakesOverIfOthersFail(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, abc("a", "b", "c"), "a", "b", "c")
		c.nodes["c"].down.Store(true)
		c.nodes["b"].router.Up = func(id ring.NodeID) bool { return id == "b" }
		c.nodes["a"].local.gate = justBack
		_, err := c.command("a", "put 1")
		wantOK(t, err)
	})
}

// A replica whose slot is about to move holds all requests until the outcome is known, and that
// takes an election if the leader dies just then, maybe together with another replica. As long
// as the caller has time, and that replica is up, too few answers are not the last word.
func TestReplicaThatHoldsIsWaitedFor(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		bubble.SetLimit(t, 3*time.Hour)
		c := newFakeCluster(t, 3, abc("a", "b", "c"), "a", "b", "c", "x")
		c.nodes["c"].down.Store(true)
		begun := time.Now()
		holdFor := func(d time.Duration) {
			until := time.Now().Add(d)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.meddle = func(_, to ring.NodeID, _ wire.Header, _ []byte) (wire.Frame, error, bool) {
				if to == "a" {
					time.Sleep(time.Until(until))
				}
				return wire.Frame{}, nil, false
			}
		}
		holdFor(4 * time.Second)
		put := make(chan error)
		go func() {
			_, err := c.command("x", "put 1")
			put <- err
		}()
		_, err := c.query("x")
		if err != nil {
			wantCode(t, err, wire.NotFound, "")
		}
		wantOK(t, <-put)
		if took := time.Since(begun); took > 4500*time.Millisecond {
			t.Errorf("answered after %v", took)
		}
		time.Sleep(time.Minute)

		// When it never ends, the deadline does, and says what it waited for.
		holdFor(hangTime)
		at := time.Now()
		_, err = c.query("x")
		wantCode(t, err, wire.Deadline, "")
		_, err = c.command("x", "put 2")
		wantCode(t, err, wire.QuorumNotMet, "w=2 not met: reached 1 of 2")
		if took := time.Since(at); took > 11*time.Second {
			t.Errorf("both refused after %v", took)
		}
		time.Sleep(2 * hangTime)
	})
}

// The failure of a retry does not show that the first try has not run, whatever its code and text.
func TestFailedRetryLeavesOutcomeOpen(t *testing.T) {
	for _, code := range []wire.Code{wire.Refused, wire.NotSupported, wire.Internal} {
		bubble.Run(t, func(t *testing.T) {
			c := newFakeCluster(t, 3, abc("a", "b", "c"), "a", "b", "c", "x")
			c.gate([]ring.NodeID{"a", "b", "c"}, func(*wire.Request) wire.Code { return code })
			_, err := c.command("x", "put 1")
			wantCode(t, err, code, "")
			c.gate([]ring.NodeID{"a"}, func(*wire.Request) wire.Code { return wire.Maybe })
			_, err = c.command("x", "put 2")
			wantCode(t, err, wire.Maybe, code.String())
		})
	}
}

// Node a stores the write, and must run it again, because the others have a newer stamp. It then turns it away. Node x
// knows only what a tells it.
func TestCoordinatorThatHasRunAWriteSaysSo(t *testing.T) {
	for _, code := range []wire.Code{wire.Overload, wire.DiskFull, wire.NotReadable, wire.Unavailable} {
		bubble.Run(t, func(t *testing.T) {
			c := newFakeCluster(t, 3, abc("a", "b", "c"), "a", "b", "c", "x")
			c.nodes["b"].put(partitionOf("k"), "k", "0", 100, false)
			c.nodes["c"].put(partitionOf("k"), "k", "0", 100, false)
			c.gate([]ring.NodeID{"a", "b", "c"}, func(r *wire.Request) wire.Code {
				if r.Op == wire.OpCommand && c.nodes["a"].value("k", "") != "" {
					return code
				}
				return wire.OK
			})
			_, err := c.command("x", "put 1")
			wantCode(t, err, wire.Maybe, "")
		})
	}
}

// A rollback may have removed the service since the first try.
func TestNodeWithoutTheServiceDoesNotDecideARetry(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, abc("a", "b", "c"), "a", "b", "c")
		for age, want := range map[time.Duration]wire.Code{0: wire.BadRequest, time.Second: wire.Unavailable} {
			_, err := c.nodes["a"].router.Command(t.Context(), "another", wire.Call{Bucket: "b", Key: []byte("k"), Age: age})
			wantCode(t, err, want, "no such service")
		}
	})
}

// Node a stores a write without a leader, and must run it again. Meanwhile the bucket has changed.
func TestRerunUnderNewRulesLeavesOutcomeOpen(t *testing.T) {
	for name, x := range map[string]struct {
		exact bool
		ring  *ring.Ring
	}{
		"its new leader refuses it":             {true, abc("a", "b", "c")},
		"it has too few replicas":               {false, abc("a", "b")},
		"it has a leader, and too few replicas": {true, abc("a", "b")},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Run(t, func(t *testing.T) {
				c := newFakeCluster(t, 3, abc("a", "b", "c"), "a", "b", "c")
				var exact atomic.Bool
				c.info.Exact = func(string) bool { return exact.Load() }
				c.nodes["b"].put(partitionOf("k"), "k", "0", 100, false)
				c.gate([]ring.NodeID{"a"}, func(r *wire.Request) wire.Code {
					if r.Exact {
						return wire.Refused
					}
					exact.Store(x.exact)
					c.learn(x.ring, "a")
					return wire.OK
				})
				_, err := c.command("a", "put 1", want(3))
				wantCode(t, err, wire.Maybe, "may have run")
				if fact.TooFewReplicas.In(err) {
					t.Errorf("HTTP and Redis would say that it has not run: %v", err)
				}
			})
		})
	}
}

func TestWriteThatAllClocksRefuseNamesThem(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, abc("a", "b", "c"), "a", "b", "c", "x")
		c.meddle = func(_, _ ring.NodeID, h wire.Header, _ []byte) (wire.Frame, error, bool) {
			return reply(wire.ClockAhead, 0, nil), nil, h.Op == wire.OpEffect
		}
		for _, at := range []ring.NodeID{"a", "x"} {
			_, err := c.command(at, "put 1")
			wantCode(t, err, wire.QuorumNotMet, "the clocks of the nodes differ")
		}
	})
}

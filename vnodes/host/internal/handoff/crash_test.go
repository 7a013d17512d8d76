package handoff_test

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
)

// stopAt stops the first frame that is meant until its stream breaks, and tells
// when it has come.
func stopAt(w *hosttest.World, meant func(*hosttest.Passing) bool) (reached <-chan struct{}) {
	came := make(chan struct{})
	var once atomic.Bool
	w.Net.SetHook(func(f *hosttest.Passing) hosttest.Treatment {
		if f.Opened != wire.OpHandoff || !meant(f) || !once.CompareAndSwap(false, true) {
			return hosttest.Deliver
		}
		close(came)
		<-f.Link.Closed
		return hosttest.Sever
	})
	return came
}

const (
	crashP       = 4
	crashRecords = 60
)

// crashWorld has a partition with records on node 1, and a history of one other move.
func crashWorld(t *testing.T) (w *hosttest.World, source, target *hosttest.Node) {
	t.Helper()
	w = hosttest.NewWorld(t, 3, 1, hosttest.SmallChunks)
	w.GuardOwners()
	w.Node(1).Fill(crashP, crashRecords)
	return w, w.Node(1), w.Node(2)
}

// The source crashes before it has proposed: it serves again, and the transfer
// begins anew.
func TestSourceCrashesBeforeProposal(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for name, meant := range map[string]func(*hosttest.Passing) bool{
		"opening":  func(f *hosttest.Passing) bool { return f.N == 0 },
		"mid-fold": func(f *hosttest.Passing) bool { return f.N == 5 },
		"sealed":   func(f *hosttest.Passing) bool { return f.End() },
		"ready":    func(f *hosttest.Passing) bool { return f.Ready() },
	} {
		for _, aborted := range []bool{false, true} {
			hosttest.Subtest(t, fmt.Sprint(name, " aborted ", aborted), func(t *testing.T) {
				w, a, b := crashWorld(t)
				reached := stopAt(w, meant)
				w.Begin(hosttest.Move(crashP, 0, 1, 2))
				<-reached
				a.Crash()
				b.MustRefuse(hosttest.KeyIn(crashP, 0), wire.Moved)
				if aborted {
					w.Abort("s001")
				}
				a.Start()
				if aborted {
					a.Filled(crashP, crashRecords)
					w.Settled()
					w.Begin(hosttest.Move(crashP, 0, 1, 2))
				}
				w.Until("moved", func() bool { return len(w.State().Open) == 0 })
				w.Settled()
				b.Filled(crashP, crashRecords)
			})
		}
	}
}

// The source crashes after its note of the proposal, and the proposal is lost: it
// answers nothing until it knows what became of it.
func TestSourceCrashesWithProposalLost(t *testing.T) {
	t.Parallel()
	for _, aborted := range []bool{false, true} {
		hosttest.Subtest(t, fmt.Sprint("aborted ", aborted), func(t *testing.T) {
			w, a, b := crashWorld(t)
			asked := w.Proposals(hosttest.LostBefore)
			w.Begin(hosttest.Move(crashP, 0, 1, 2))
			<-asked
			a.Crash()
			before := w.State()
			if aborted {
				w.Abort("s001")
			}
			a.StartAt(before)
			a.View.Load().Isolated.Store(true)
			held, _ := a.Send(hosttest.Request(wire.OpRead, before.Ring, "kv", hosttest.KeyIn(crashP, 0), ""))
			<-asked // it asks again
			w.Until("the gate is shut", func() bool { return a.Phase(crashP) == admission.Proposed })
			select {
			case got := <-held:
				t.Fatalf("answered while the outcome is not known: %v", got)
			default:
			}
			w.SetFate(nil)
			a.View.Load().Isolated.Store(false)
			a.View.Load().Learn(w.State())
			if aborted {
				if got := <-held; got.Code != wire.OK || string(got.Body[8:]) != "value0" {
					t.Fatalf("after the abort: %v", got)
				}
				a.Filled(crashP, crashRecords)
				w.Settled()
				return
			}
			if got := <-held; got.Code != wire.Moved {
				t.Fatalf("after the commit: %v", got)
			}
			w.Settled()
			b.Filled(crashP, crashRecords)
		})
	}
}

// The source crashes after its proposal was committed, and comes back with the
// metadata of before: it answers nothing, and then MOVED.
func TestSourceCrashesWithProposalCommitted(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w, a, b := crashWorld(t)
		before := w.State()
		asked := w.Proposals(hosttest.LostAfter)
		w.Begin(hosttest.Move(crashP, 0, 1, 2))
		began := w.State()
		<-asked
		w.Until("committed", func() bool { return w.State().Ended["s001"] })
		a.Crash()
		b.Filled(crashP, crashRecords)
		b.MustPut(hosttest.KeyIn(crashP, 0), "newer")

		for _, st := range []*hosttest.State{before, began} {
			w.SetFate(func(*hosttest.Node, journal.Session) hosttest.Fate { return hosttest.LostBefore })
			a.StartAt(st)
			a.View.Load().Deaf.Store(true)
			a.View.Load().Isolated.Store(true)
			held, _ := a.Send(hosttest.Request(wire.OpRead, st.Ring, "kv", hosttest.KeyIn(crashP, 0), ""))
			write, _ := a.Send(hosttest.Request(wire.OpCommand, st.Ring, "kv", hosttest.KeyIn(crashP, 0), "put wrong"))
			w.Until("the node is at work", func() bool { return len(a.Log.String()) > 0 })
			for _, c := range []<-chan hosttest.Answer{held, write} {
				select {
				case got := <-c:
					if got.Code == wire.OK {
						t.Fatalf("answered: %v", got)
					}
				default:
				}
			}
			if ph := a.Phase(crashP); ph == admission.Serving || ph == admission.Sealed {
				t.Fatalf("phase %d", ph)
			}
			a.Crash()
		}
		w.SetFate(nil)
		a.Start()
		w.Settled()
		b.MustGet(hosttest.KeyIn(crashP, 0), "newer")
		a.MustRefuse(hosttest.KeyIn(crashP, 0), wire.Moved)
	})
}

// The source has handed its slot on and forgotten it. Then it crashes and comes back
// with the metadata of before: it must not serve an empty slot.
func TestSourceCrashesAfterCleanUp(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w, a, b := crashWorld(t)
		before := w.State()
		w.Do(hosttest.Move(crashP, 0, 1, 2))
		a.Crash()
		a.StartAt(before)
		a.View.Load().Deaf.Store(true)
		a.View.Load().Isolated.Store(true)
		for _, op := range []wire.Op{wire.OpRead, wire.OpCommand} {
			if got := a.Ask(hosttest.Request(op, before.Ring, "kv", hosttest.KeyIn(crashP, 0), "put wrong")); got.Code != wire.Behind && got.Code != wire.Moved { // Moved if it was quick to ask
				t.Errorf("operation %d: %v", op, got)
			}
		}
		if err := a.Host.Load().Cover(t.Context(), &wire.CoverCall{
			Service: wire.ServiceID("kv"), Partition: crashP, Gen: 1, Epoch: 1,
		}, nil); env.AsError(err).Code != wire.Behind && env.AsError(err).Code != wire.Moved {
			t.Errorf("coverage: %v", err)
		}
		a.View.Load().Deaf.Store(false)
		a.View.Load().Isolated.Store(false)
		w.Settled() // it asks for the newer metadata by itself
		a.MustRefuse(hosttest.KeyIn(crashP, 0), wire.Moved)
		b.Filled(crashP, crashRecords)
		a.Fill(crashP+1, 3)
	})
}

// The metadata remembers no ended session any more when the source comes back: the
// ring itself says how its proposal ended.
func TestProposalEndedLongAgo(t *testing.T) {
	for _, committed := range []bool{false, true} {
		hosttest.Subtest(t, fmt.Sprint("committed ", committed), func(t *testing.T) {
			w, a, b := crashWorld(t)
			asked := w.Proposals(hosttest.LostBefore)
			w.Begin(hosttest.Move(crashP, 0, 1, 2))
			<-asked
			a.Crash()
			if err := w.End("s001", committed); err != nil {
				t.Fatal(err)
			}
			w.SetFate(nil)
			w.Forget()
			a.Start()
			w.Settled()
			owner := a
			if committed {
				owner = b
			}
			owner.Filled(crashP, crashRecords)
		})
	}
}

// A session is aborted with its outcome unknown to the source, and the next one for
// the partition begins at once: it waits for the first one's outcome, and does not
// take its data for handed over.
func TestNextSessionWaitsForUndecidedOne(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		w := hosttest.NewWorld(t, 3, 1, hosttest.SmallChunks)
		a, c := w.Node(1), w.Node(3)
		a.Fill(crashP, crashRecords)
		asked := w.Proposals(hosttest.LostBefore)
		w.Begin(hosttest.Move(crashP, 0, 1, 2))
		<-asked
		for range 3 {
			<-asked // the driver is in its waits now, up to a second
		}
		w.Abort("s001")
		s := w.Begin(hosttest.Move(crashP, 0, 1, 3))
		w.SetFate(nil)
		w.Committed(s)
		w.Settled()
		c.Filled(crashP, crashRecords)
	})
}

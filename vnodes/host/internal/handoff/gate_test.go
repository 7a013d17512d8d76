package handoff_test

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/tail"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// A slot that is proposed, while the note of that is on its way to the disk, stays so when
// its gate is made anew: because hints were waited for after a pause of the node, say.
// It would take writes that the target never sees.
func TestProposedStaysProposed(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		const p = 4
		var w *hosttest.World
		looked := make(chan admission.Phase, 1)
		w = hosttest.NewWorld(t, 2, 1, func(n *hosttest.Node) {
			n.Tune = func(c *env.Config) {
				c.Failpoint = func(x wire.Failpoint) error {
					if x == wire.SourceProposing {
						for _, svc := range n.Host.Load().Env.Services {
							v := n.Host.Load().Slots.Get(svc, p)
							n.Host.Load().Slots.RefreshGate(svc, p)
							v.Do(func(slot.Turn) {})
							looked <- v.Gate().Phase
						}
					}
					return nil
				}
			}
		})
		w.Node(1).Fill(p, 10)
		w.Do(hosttest.Move(p, 0, 1, 2))
		if got := <-looked; got != admission.Proposed {
			t.Errorf("the gate is in phase %d, want proposed", got)
		}
		w.Node(2).Filled(p, 10)
	})
}

// A session is aborted while its driver pauses after an attempt whose proposal could not be
// noted, and the driver finds that out by itself: nothing follows the vnode any more, and it
// serves.
func TestDriverThatFindsItsSessionEnded(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		const p = 4
		var w *hosttest.World
		var once sync.Once
		w = hosttest.NewWorld(t, 2, 1, func(n *hosttest.Node) {
			n.Tune = func(c *env.Config) {
				c.Failpoint = func(x wire.Failpoint) (err error) {
					if x == wire.SourceProposing {
						once.Do(func() {
							n.Host.Load().Slots.Ownership.Lock() // nobody tells the driver
							w.Abort("s001")
							err = errors.New("the note is not written")
						})
					}
					return err
				}
			}
		})
		a := w.Node(1)
		a.Fill(p, 10)
		w.Begin(hosttest.Move(p, 0, 1, 2))
		w.Until("the session has ended", func() bool { return len(w.State().Open) == 0 })
		m := a.Host.Load()
		w.Until("the driver has gone", func() bool { return len(m.Progress()) == 0 })
		m.Slots.Ownership.Unlock()
		tails := tail.Count(hosttest.VnodeOf(m, p))
		if ph := a.Phase(p); tails > 0 || ph != admission.Serving {
			t.Errorf("%d tails are left, and the gate is in phase %d", tails, ph)
		}
		w.Settled()
	})
}

// A slot that has left comes back before its old file was cleaned up: the file goes for the
// new slot, and the note of the session that it had left by goes too.
func TestNoteOfSlotThatComesBack(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		const p = 4
		var w *hosttest.World
		var once sync.Once
		w = hosttest.NewWorld(t, 2, 2, func(n *hosttest.Node) {
			n.Services = []vnodes.Service{hosttest.Service("kv", 2)}
			n.Tune = func(c *env.Config) {
				c.Failpoint = func(x wire.Failpoint) error {
					if x == wire.SourceConcluded {
						once.Do(func() {
							w.Begin(hosttest.Add(p, 1, 2))
							w.Until("the slot is back", func() bool { return n.Host.Load().Slots.Ring().Place(p, n.ID) == 1 })
						})
					}
					return nil
				}
			}
		})
		w.Node(1).Fill(p, 10)
		w.Node(2).Fill(p, 10)
		w.Begin(hosttest.Drop(p, 1, 2))
		w.Until("the slot has come back", func() bool { return w.Ring().Place(p, hosttest.NodeID(2)) == 1 && len(w.State().Open) == 0 })
		w.Settled()
	})
}

// A source keeps the only copy of a slot, whose successor is down, when a transfer of the partition's
// other slot begins. While that is not decided nothing is forgotten: the successor is forced out, and
// the copy goes to the new owner.
func TestOnlyCopyOutlivesAnotherTransfer(t *testing.T) {
	sim.Bubble(t, func(t *testing.T) {
		const p = 6
		w := hosttest.NewWorld(t, 4, 2, func(n *hosttest.Node) { n.Services = []vnodes.Service{hosttest.Service("kv", 1)} })
		a, successor := w.Node(1), w.Node(2)
		a.Fill(p, 20)
		asked, answer := make(chan struct{}), make(chan struct{})
		w.SetFate(func(_ *hosttest.Node, s journal.Session) hosttest.Fate {
			if s.Kind == ring.StepSwap {
				successor.Crash()
			} else {
				close(asked)
				<-answer
			}
			return hosttest.Applied
		})
		w.Committed(w.Begin(hosttest.Swap(p, 0, 1, 1, 2)))
		w.Until("the source keeps its copy", func() bool { return strings.Contains(a.Log.String(), "copy kept until its new owner confirms") })
		other := w.Begin(hosttest.Move(p, 1, 1, 3)) // it moves nobody's data
		<-asked
		m := a.Host.Load()
		w.Until("the cleaner has gone", func() bool {
			return !slices.ContainsFunc(m.Progress(), func(x transfer.Progress) bool { return x.Session.Kind == transfer.KindClean })
		})
		close(answer)
		w.Committed(other)
		w.Expel(2, 4)
		w.Until("the copy has gone", func() bool { return len(m.Env.Journal.Files()) == 0 })
		owner := w.Nodes[w.Ring().Owner(p)]
		w.Until("the new owner serves", func() bool { return owner.Put(hosttest.KeyIn(p, 50), "x").Code == wire.OK })
		owner.Filled(p, 20)
	})
}

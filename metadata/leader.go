package metadata

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// lead looks after the ring while this node leads raft: on every change of State,
// and at every tick because nodes come and go without one. It ends with the Store.
func (s *Store) lead() {
	tick := time.NewTimer(system.UntilTick(s.waits.tick))
	defer tick.Stop()
	stalled := overdue[string]{patience: s.waits.stalled}
	var placer placer
	var checked *raftNode // the run of raft for which s.leading was last set
	for {
		changed := s.Changed()
		run := s.raft()
		switch {
		case !run.leads() || s.Fork() != "":
			run.transferring.Store(0)
			s.leading.Store(false)
		case !s.leading.Load() || checked != run || s.isAheadOf(run):
			s.leading.Store(false) // nothing is decided on a log that is in doubt
			checked = run
			s.leading.Store(s.takeOver(run))
		default:
			placing := s.placeUnused(&placer)
			stalled.observe(s.State().blockedTransfers(s.cfg.Up), time.Now())
			s.proposeAll(decide(s.State(), view{
				up:      s.cfg.Up,
				stalled: func(t *Transfer) bool { return stalled.is(t.ID) },
				session: func() string { return system.RequestIDs.Hex(8) },
				placing: placing,
			}))
			s.proposeAll(s.State().adoptions(s.cfg.Capabilities))
			if now, sure := s.now(); sure {
				s.proposeAll(s.State().endAbandonedArchive(now))
			}
		}
		select {
		case <-changed:
		case <-run.LeaderCh():
		case <-tick.C:
			tick.Reset(system.UntilTick(s.waits.tick))
		case <-s.ctx.Done():
			return
		}
	}
}

// Leading reports whether this node leads and knows everything that was committed
// before: its State is the newest there is.
func (s *Store) Leading() bool { return s.leading.Load() && s.raft().leads() && s.Fork() == "" }

// takeOver waits until all that earlier leaders committed is applied here. The first leader of a
// cluster then proposes the birth command.
func (s *Store) takeOver(run *raftNode) bool {
	ctx, cancel := context.WithTimeout(s.ctx, s.waits.rpc)
	defer cancel()
	committed := s.committedEpoch()
	if err := run.await(ctx, run.Barrier(s.waits.rpc)); err != nil {
		_ = run.refusal(err) // it ends a run whose leadership transfer is stuck
		return false
	}
	if run.fsm.state.Load() == nil {
		s.proposeAll([]Command{birthCommand(s.State())})
	}
	applied := run.fsm.state.Load()
	if applied == nil {
		return false
	}
	if applied.Epoch < committed {
		s.noteFork(fmt.Sprintf("raft's log on its leader %s ends at epoch %d, although epoch %d was committed", s.cfg.Self.Name, applied.Epoch, committed))
	}
	if s.Fork() != "" {
		return false
	}
	s.log.Info("leading the cluster", "node", s.self, "epoch", s.State().Epoch)
	return true
}

// isAheadOf reports whether some member has a State that run has not applied. That lasts only if run no longer leads, or if
// the metadata has forked.
func (s *Store) isAheadOf(run *raftNode) bool {
	known := s.committedEpoch() // read first, since the FSM stores its State before it publishes that
	return known > run.fsm.state.Load().Epoch
}

// proposeAll proposes cs concurrently, so that raft can batch them, and waits for all. A refusal means
// that State has changed; the next round decides again.
func (s *Store) proposeAll(cs []Command) {
	var wg sync.WaitGroup
	for _, c := range cs {
		wg.Go(func() {
			if err := s.failpoints.proposing(&c); err != nil {
				return
			}
			if _, err := s.raft().propose(s.ctx, c); err != nil {
				s.log.Debug("command not applied", "kind", c.Op, "err", err)
			}
		})
	}
	wg.Wait()
}

// blockedTransfers returns the ids of the open transfers that need a node that is not up.
func (s *State) blockedTransfers(up func(ring.NodeID) bool) (ids []string) {
	for i := range s.Transfers {
		if t := &s.Transfers[i]; s.needsDownNode(t.Step, up) {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

// overdue tells which things have been in a state for too long: transfers that are blocked, voters that are silent.
type overdue[K comparable] struct {
	patience time.Duration // negative: nothing is ever overdue
	since    map[K]time.Time
	now      time.Time // of the last observation
}

// observe notes that these are in the state at now, and forgets the others.
func (o *overdue[K]) observe(these []K, now time.Time) {
	since := make(map[K]time.Time)
	for _, k := range these {
		since[k] = cmp.Or(o.since[k], now)
	}
	o.since = since
	o.now = now
}

// is reports whether k has been in the state for longer than the patience.
func (o *overdue[K]) is(k K) bool {
	t, ok := o.since[k]
	return ok && o.patience >= 0 && o.now.Sub(t) > o.patience
}

// now is Config.Now.
func (s *Store) now() (now time.Time, sure bool) {
	if s.cfg.Now == nil {
		return time.Now(), true
	}
	return s.cfg.Now()
}

package exact

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/platform/parallel"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// How groups follow the steps of the ring; see package consensus for the rules.
//
// A move takes the group's state along, so the target continues as the same voter. An add or a drop
// changes the number of voters, and is proposed only after a leader was ready in the current gen.

// maxMovedLog bounds the entries that a handoff carries in its last frame.
const maxMovedLog = 3 << 20

// AddVoters runs fill, which copies the records of a partition to this node's added slots, and
// returns when their groups are ready to vote.
func (gs *Groups) AddVoters(ctx context.Context, services []*service.Service, p ring.Partition, fill func() error) error {
	gs.slots.Install()
	var added []*group
	for _, svc := range services {
		if !UsesLog(gs.Env, svc) {
			continue
		}
		g, err := gs.openGroup(ctx, svc, p)
		if err != nil {
			return err
		}
		added = append(added, g)
	}
	filled, err := barriers(ctx, added)
	if err != nil {
		return err
	}
	if err := fill(); err != nil {
		return err
	}
	return parallel.For(ctx, len(added), servicesAtOnce, func(ctx context.Context, i int) error {
		g, m := added[i], filled[i]
		g.continueFrom(m)
		if m.Time == 0 && g.trivial() {
			return nil
		}
		if err := gs.CatchUp(ctx, g.v.Service, p); err != nil {
			return fmt.Errorf("catch up with the leader: %w", err)
		}
		return nil
	})
}

// servicesAtOnce is how many groups of one partition wait for their leaders together.
const servicesAtOnce = 16

// barriers returns the mark of a barrier for each group.
func barriers(ctx context.Context, groups []*group) ([]consensus.Mark, error) {
	marks := make([]consensus.Mark, len(groups))
	err := parallel.For(ctx, len(groups), servicesAtOnce, func(ctx context.Context, i int) error {
		b, err := groups[i].barrier(ctx)
		marks[i] = b.Mark
		return err
	})
	return marks, err
}

// applyPatience is how long Applied waits for the entries that the slot has in its log.
const applyPatience = 250 * time.Millisecond

// Applied returns the position in the log up to which v's records hold all entries; zero if it has no log.
func (gs *Groups) Applied(ctx context.Context, v *slot.Vnode) (m consensus.Mark) {
	if !UsesLog(gs.Env, v.Service) {
		return m
	}
	g, err := gs.openGroup(ctx, v.Service, v.ID.Partition)
	if err != nil || g.v != v {
		return m
	}
	// The leader may have dropped the entries that this replica has yet to apply. To continue a copy from before
	// those, it would have to scan its partition.
	ctx, cancel := context.WithTimeout(ctx, gs.Wait(applyPatience, roundtrip.Call))
	defer cancel()
	var last uint64
	_ = g.await(ctx, func() bool {
		last = cmp.Or(last, g.core.Last().Index)
		m = g.core.Applied()
		if m.Index < last && !g.core.Leads() {
			g.wantLeader(g.uptime()) // an idle leader then repeats its commit index
		}
		return m.Index >= last
	})
	return m
}

// Copied tells the group of a slot that is being filled that its records hold all entries up to m, and gives it a
// moment to get the rest. A zero m says that the fill cannot tell, or has failed: then a voter gets all records from
// its leader, who may need it to commit.
func (gs *Groups) Copied(ctx context.Context, svc *service.Service, p ring.Partition, m consensus.Mark) {
	voter := slices.ContainsFunc(svc.Voters(gs.slots.Ring(), p), func(x ring.Replica) bool { return x.Node == gs.Node })
	if !UsesLog(gs.Env, svc) || m.Index == 0 && !voter {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, gs.Wait(slot.FetchTimeout, 3*roundtrip.Stream))
	defer cancel()
	g, err := gs.openGroup(ctx, svc, p)
	if err != nil {
		return // the fill fails too, and is tried again
	}
	g.continueFrom(m)
	if m.Index > 0 {
		_ = gs.CatchUp(ctx, svc, p) // else the fill finds more differences
	}
}

// continueFrom lets a group whose slot is catching up fetch the entries after m.
func (g *group) continueFrom(m consensus.Mark) {
	g.advance(func() {
		g.fetch.allowed = true
		if cmp.Or(cmp.Compare(m.Time, g.fetch.filled.Time), cmp.Compare(m.Index, g.fetch.filled.Index)) > 0 {
			g.fetch.filled = m
		}
	})
	g.tick()
}

// trivial reports whether the group follows a log that has never had a write.
func (g *group) trivial() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.view.leader != consensus.None && !g.core.NeedsSnapshot() && g.core.Last().Time == 0
}

// PrepareLeave gets the groups of the vnodes ready to leave this node in session s. The caller
// calls stay when the attempt has ended.
func (gs *Groups) PrepareLeave(ctx context.Context, s *journal.Session, vs []*slot.Vnode) (stay func(), err error) {
	gs.slots.Install()
	var leaving []*group
	for _, v := range vs {
		if !UsesLog(gs.Env, v.Service) && !gs.store.has(v.ID) {
			continue
		}
		g, err := gs.openGroup(ctx, v.Service, s.Partition)
		if err != nil {
			return nil, err
		}
		leaving = append(leaving, g)
	}
	if s.Kind == ring.StepDrop {
		if _, err := barriers(ctx, leaving); err != nil {
			return nil, err
		}
	}
	mark := func(to bool) {
		for _, g := range leaving {
			g.leaving.Store(to)
		}
	}
	mark(true)
	gs.handOver(ctx, slices.Clone(leaving))
	return func() { mark(false) }, nil
}

// SealWhenMovable seals v at a moment when Export will succeed. A sealed replica applies nothing
// more, so it must not be sealed with a long backlog.
func (*Groups) SealWhenMovable(ctx context.Context, v *slot.Vnode) error {
	for {
		movable := true
		v.Do(func(v *slot.Vnode) {
			if g := groupOf(v); g != nil {
				g.apply()
				movable = g.movable()
			}
			if movable {
				v.Change(admission.Serving, admission.Sealed)
			}
		})
		if movable {
			return nil
		}
		if !system.Sleep(ctx, time.Millisecond) {
			return errors.New("too many writes are under way")
		}
	}
}

// movable reports whether few enough entries will be left when the batch under way is applied.
func (g *group) movable() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	applied := min(max(g.core.Applied().Index, g.applying), g.core.Last().Index)
	return consensus.Size(g.core.After(applied)) <= maxMovedLog
}

// Export returns the state of a sealed slot's group, for the node to; nil if it has none.
func (*Groups) Export(v *slot.Vnode, to ring.NodeID) (*journal.LogState, error) {
	g := groupOf(v)
	if g == nil {
		return nil, nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	s := &journal.LogState{State: g.core.State(), Calls: g.calls.clone()}
	if size := consensus.Size(s.Entries); size > maxMovedLog {
		return nil, fmt.Errorf("%d bytes of writes are under way", size)
	}
	if s.Vote == g.Node {
		s.Vote = to
	}
	return s, nil
}

// Adopt stores the state that has come with a slot, if any.
func (gs *Groups) Adopt(svc *service.Service, p ring.Partition, s *journal.LogState) error {
	if s == nil {
		return nil
	}
	return gs.store.replace(svc, p, s, time.Now())
}

// PrepareDrop fetches what was committed with the help of a replica that is being dropped. That is needed if an even
// number of voters is left: a majority of the old ones need not include a majority of those, and a coverage query
// reads only half of them. The dropped one is sealed, so the others are a majority without it.
func (gs *Groups) PrepareDrop(ctx context.Context, v *slot.Vnode) error {
	if voting := v.Gate().Voting; UsesLog(gs.Env, v.Service) && voting != nil && voting.Voters()%2 == 1 {
		return gs.CatchUp(ctx, v.Service, v.ID.Partition)
	}
	return nil
}

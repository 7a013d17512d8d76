package host

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

// How groups follow the steps of the ring; see package consensus for the rules.
//
// A move takes the group's state along, so the target continues as the same voter. An add or a drop
// changes the number of voters, and is proposed only after a leader was ready in the current gen.

// maxMovedLog bounds the entries that a handoff carries in its last frame.
const maxMovedLog = 3 << 20

// addVoters runs fill, which copies the records of a partition to this node's added slots, and
// returns when their groups are ready to vote.
func (gs *groups) addVoters(ctx context.Context, services []*service, p ring.Partition, fill func() error) error {
	gs.installer.install()
	filled := make(map[*group]uint64)
	for _, svc := range services {
		if !gs.usesLog(svc) {
			continue
		}
		g, err := gs.groupOf(ctx, svc, p)
		if err != nil {
			return err
		}
		b, err := g.barrier(ctx)
		if err != nil {
			return err
		}
		filled[g] = b.Time
	}
	if err := fill(); err != nil {
		return err
	}
	for g, t := range filled {
		g.mu.Lock()
		g.fetch.filled, g.fetch.allowed = t, true
		g.unlock()
		if g.tick(); t == 0 && g.trivial() {
			continue
		}
		if err := gs.catchUp(ctx, g.v.svc, p); err != nil {
			return fmt.Errorf("catch up with the leader: %w", err)
		}
	}
	return nil
}

// trivial reports whether the group follows a log that has never had a write.
func (g *group) trivial() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.view.leader != consensus.None && !g.core.NeedsSnapshot() && g.core.Last().Time == 0
}

// prepareLeave gets the groups of the vnodes ready to leave this node in session s. The caller
// calls stay when the attempt has ended.
func (gs *groups) prepareLeave(ctx context.Context, s *Session, parts []*part) (stay func(), err error) {
	gs.installer.install()
	var leaving []*group
	for _, x := range parts {
		if !gs.usesLog(x.v.svc) && !gs.store.has(x.v.id) {
			continue
		}
		g, err := gs.groupOf(ctx, x.v.svc, s.Partition)
		if err == nil && s.Kind == ring.StepDrop {
			_, err = g.barrier(ctx)
		}
		if err != nil {
			return nil, err
		}
		leaving = append(leaving, g)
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

// sealWhenMovable seals the vnode at a moment when export will succeed. A sealed replica applies nothing
// more, so it must not be sealed with a long backlog.
func (v *vnode) sealWhenMovable(ctx context.Context) error {
	for {
		movable := true
		v.do(func(v *vnode) {
			if g := v.group.Load(); g != nil {
				g.apply()
				movable = g.movable()
			}
			if movable {
				v.change(serving, sealed)
			}
		})
		if movable {
			return nil
		}
		if !pause(ctx, time.Millisecond) {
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

// export returns the state of a sealed slot's group, for the node to.
func (g *group) export(to ring.NodeID) (*groupState, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := &groupState{State: g.core.State(), Calls: g.calls.clone()}
	if size := consensus.Size(s.Entries); size > maxMovedLog {
		return nil, fmt.Errorf("%d bytes of writes are under way", size)
	}
	if s.Vote == g.node {
		s.Vote = to
	}
	return s, nil
}

// adopt stores the state that has come with a slot, if any.
func (gs *groups) adopt(svc *service, p ring.Partition, s *groupState) error {
	if s == nil {
		return nil
	}
	s.stopped = time.Now()
	return gs.store.replace(svc, p, s)
}

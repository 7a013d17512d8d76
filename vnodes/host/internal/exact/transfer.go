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

// This file changes a group's members when the ring moves, adds or drops a replica (a slot). Package consensus has the
// rules.
//
// A move takes the replica's term, vote and log along, so the target node continues as the same voter. An add or a drop
// changes the number of voters. As in Raft, that is proposed only after a leader has committed an entry under the
// current members.

// maxMovedLog is the most bytes of unapplied entries that a replica takes along when it moves. They must fit into the
// handoff's last frame.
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

// servicesAtOnce is how many of a partition's groups, one for each service, call their leaders concurrently.
const servicesAtOnce = 16

// barriers asks each group's leader for its committed position in the log.
func barriers(ctx context.Context, groups []*group) ([]consensus.Mark, error) {
	marks := make([]consensus.Mark, len(groups))
	err := parallel.For(ctx, len(groups), servicesAtOnce, func(ctx context.Context, i int) error {
		b, err := groups[i].barrier(ctx, keepAsking)
		marks[i] = b.Mark
		return err
	})
	return marks, err
}

// applyPatience is how long Applied waits for the replica to apply the entries that it already has.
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
	// Apply as much as possible first. The leader may already have dropped these entries, and would then have to scan
	// its partition to catch up a replica that is copied from this one.
	ctx, cancel := context.WithTimeout(ctx, gs.Wait(applyPatience, roundtrip.Call))
	defer cancel()
	var last uint64
	_ = g.await(ctx, func() bool {
		last = cmp.Or(last, g.core.Last().Index)
		m = g.core.Applied()
		if m.Index < last && !g.core.Leads() {
			g.wantLeader(g.uptime()) // looking for a leader makes an idle one resend its commit index
		}
		return m.Index >= last
	})
	return m
}

// Copied is called when a replica's records have been copied from another replica, and hold all entries up to m. It
// waits briefly for the group to get the later entries from its leader. A zero m means that the copy's position is
// unknown, or that the copy has failed. A voter then fetches all records from its leader, which may need this voter for
// a majority.
func (gs *Groups) Copied(ctx context.Context, svc *service.Service, p ring.Partition, m consensus.Mark) {
	voters := svc.Voters(gs.slots.Ring(), p)
	voter := slices.ContainsFunc(voters, func(x ring.Replica) bool { return x.Node == gs.Node })
	if !UsesLog(gs.Env, svc) || m.Index == 0 && !voter {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, gs.Wait(slot.FetchTimeout, 3*roundtrip.Stream))
	defer cancel()
	g, err := gs.openGroup(ctx, svc, p)
	if err != nil {
		return // the caller's work on this slot fails for the same reason, and is retried
	}
	g.continueFrom(m)
	status, _ := g.status()
	stuck := status.Lost && slices.ContainsFunc(voters, g.isAbsent) // a lost log takes entries only once all voters answer
	if m.Index > 0 && !stuck {
		_ = gs.CatchUp(ctx, svc, p) // a failure only leaves more differences for the caller to repair
	}
}

// continueFrom notes that a copy has brought the records up to the entry m, and lets the group fetch the rest from its
// leader.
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

// PrepareLeave hands over the leadership of the replicas that the handoff s moves or drops, and marks them as unfit to
// lead. The caller must call stay when the attempt has ended, which removes that mark.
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

// SealWhenMovable seals v (freezes it for a move) once its unapplied entries fit into maxMovedLog. A sealed replica
// applies nothing more, so with a longer backlog Export could never succeed.
func (*Groups) SealWhenMovable(ctx context.Context, v *slot.Vnode) error {
	for {
		movable := true
		v.Do(func(v slot.Turn) {
			if g := groupOf(v.Vnode()); g != nil {
				g.apply(v)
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

// movable reports whether the unapplied entries fit into maxMovedLog, not counting the batch that is being applied.
func (g *group) movable() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	applied := min(max(g.core.Applied().Index, g.applying), g.core.Last().Index)
	return consensus.Size(g.core.After(applied)) <= maxMovedLog
}

// Export returns the term, vote and log with which the node to continues a sealed replica; nil if v has no group.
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

// Adopt stores the result of Export on the node to which the replica has moved. s may be nil.
func (gs *Groups) Adopt(svc *service.Service, p ring.Partition, s *journal.LogState) error {
	if s == nil {
		return nil
	}
	return gs.store.replace(svc, p, s, time.Now())
}

// PrepareDrop catches v up with its leader before another replica of the partition is dropped, if that leaves an even
// number of voters. For example, when three voters become two, an entry may be on the dropped one and on only one of
// the others. A query over all partitions then reads just one of the two, and could miss it. The replica being dropped
// is sealed, so later entries reach a majority without it.
func (gs *Groups) PrepareDrop(ctx context.Context, v *slot.Vnode) error {
	if voting := v.Gate().Voting; UsesLog(gs.Env, v.Service) && voting != nil && voting.Voters()%2 == 1 {
		return gs.CatchUp(ctx, v.Service, v.ID.Partition)
	}
	return nil
}

package exact

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/scan"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// barrierAsk is the body of OpBarrier, by which a replica asks its leader for the committed position, or for a
// snapshot. The leader must have the gen (the version of the partition's list of replicas) of the request's header. It
// answers with a barrier. If Records is set, chunks of records follow, ended by an empty one.
type barrierAsk struct {
	Service string    `json:"service"`
	Records bool      `json:"records,omitempty"`
	After   uint64    `json:"after,omitempty"` // send only the records that were written after this timestamp
	Log     *logOffer `json:"log,omitempty"`   // with Records: saves the leader a scan; older releases ignore it
}

// barrier is like Raft's read index: a position in the log, no earlier than any entry that was committed when it was
// asked for. The leader's records hold all entries up to it.
type barrier struct {
	consensus.Mark
	Leading uint64        `json:"leading"` // the leader's term
	Calls   journal.Calls `json:"calls"`   // recent commands' outcomes, to recognise retries; only in a snapshot

	Reusable bool `json:"reusable,omitempty"` // the stream stays open for another request; older releases close it
}

const (
	barrierTimeout = 5 * time.Second
	afterSnapshot  = 2 * time.Second // how long a leader keeps its entries after a snapshot, so that the follower can continue
	maxFetches     = 64              // the most snapshots that a node fetches at once, including those that wait for a stream
)

// snapshotFetch is the state of a follower's catch-up from the leader's records. The timestamps of writes rise along
// the log, so the follower needs only the records that are newer than its last applied entry.
type snapshotFetch struct {
	running bool
	after   time.Duration  // the earliest time for the next attempt
	filled  consensus.Mark // a copy has brought the records up to this entry, even if the local log ends earlier
	allowed bool           // a replica that is still catching up may fetch too, since its initial copy has ended
}

// openGroup returns the group of a slot, which it begins if need be.
func (gs *Groups) openGroup(ctx context.Context, svc *service.Service, p ring.Partition) (*group, error) {
	v, werr := gs.slots.Open(svc, p, 0)
	if werr != nil {
		return nil, werr
	}
	if groupOf(v) == nil {
		if err := v.Await(ctx, func(v slot.Turn) { v.JoinLog() }); err != nil {
			return nil, err
		}
	}
	return groupOf(v), nil
}

// ownBarrier returns a barrier if this replica leads, and its list of replicas has the version gen. Otherwise the error
// may name the node to ask instead.
func (g *group) ownBarrier(ctx context.Context, gen uint64, hasty bool) (b barrier, err error) {
	answer := make(chan *wire.Error, 1)
	g.set.slots.Dispatch(&wire.Request{
		Op: wire.OpBarrier, Service: g.v.ID.Service, Partition: uint16(g.v.ID.Partition), Gen: gen, Epoch: g.Epoch(),
		Exact: true, Hasty: hasty, Deadline: time.Now().Add(barrierTimeout),
		Replier: wire.ReplyFunc(func(code wire.Code, _ uint64, body []byte) { answer <- &wire.Error{Code: code, Message: string(body)} }),
	})
	select {
	case e := <-answer:
		if e.Code != wire.OK {
			return b, e
		}
	case <-ctx.Done():
		return b, ctx.Err()
	}
	var commit uint64
	err = g.await(ctx, func() bool {
		commit = cmp.Or(commit, g.view.commit)
		b.Mark = g.core.Applied()
		b.Leading = g.view.leading
		return b.Index >= commit
	})
	if err == nil && g.v.Gate().Gen != gen {
		err = wire.Errorf(wire.Stale, "the partition's replicas have changed")
	}
	return b, err
}

// snapshotPoint returns the leader's applied position, at which a snapshot is taken, and the keys that the follower has
// missed, if those are known. It does not wait for a commit, which may need the very follower that asks for the
// snapshot.
func (g *group) snapshotPoint(gen uint64, o *logOffer) (barrier, *missedKeys, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.core.Leads() || g.core.Config().Gen != gen {
		return barrier{}, nil, wire.Errorf(wire.NotLeader, "")
	}
	return barrier{Mark: g.core.Applied(), Leading: g.core.Hard().Term, Calls: g.calls.clone()}, g.missedBy(o), nil
}

// serveBarrier answers one OpBarrier on a stream.
func (gs *Groups) serveBarrier(ctx context.Context, in *transfer.Inbound) error {
	var ask barrierAsk
	if err := in.Decode(&ask); err != nil {
		return err
	}
	svc, err := gs.ServiceNamed(ask.Service)
	if err != nil {
		return err
	}
	if err := gs.slots.Fetch(ctx, in.Epoch()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(gs.Ctx, barrierTimeout)
	defer cancel()
	g, err := gs.openGroup(ctx, svc, in.Partition())
	if err != nil {
		return err
	}
	var b barrier
	var keys *missedKeys
	if ask.Records {
		g.keepFor(keepTime)
		defer g.keepFor(afterSnapshot)
		b, keys, err = g.snapshotPoint(in.First.Gen, ask.Log)
	} else {
		b, err = g.ownBarrier(ctx, in.First.Gen, false)
	}
	if err == nil {
		b.Reusable = true
		err = in.Accept(b)
	}
	if err != nil || !ask.Records {
		return err
	}
	return g.sendRecords(in, ask.After, keys)
}

// sendRecords sends what readRecords finds on a stream.
func (g *group) sendRecords(in *transfer.Inbound, after uint64, keys *missedKeys) error {
	if g.needsScan(after, keys) {
		g.set.counts.scans.Add(1)
	}
	err := g.readRecords(g.Ctx, after, keys, func(o *transfer.Chunker) error {
		g.keepFor(keepTime) // keep the entries after the snapshot's position, which the follower needs next
		if err := g.paceOut(g.Ctx, o.Bytes); err != nil {
			return err
		}
		return in.Chunk(0, transfer.BusyFlag(g.Env), o.Body())
	})
	if err != nil {
		return err
	}
	return in.Chunk(0, wire.FlagLast, nil)
}

// needsScan reports whether readRecords reads the whole partition.
func (g *group) needsScan(after uint64, keys *missedKeys) bool {
	return keys == nil && g.v.Store.MaxTime() > after
}

// readRecords reads the records that are stamped after a time: those under keys, or all if keys is nil.
func (g *group) readRecords(ctx context.Context, after uint64, keys *missedKeys, send func(*transfer.Chunker) error) error {
	if g.v.Store.MaxTime() > after {
		var records scan.Records = g.v.Store
		if keys != nil {
			records = missedRecords{keys, g.v.Store}
		}
		newer := func(_ []byte, r *vnodes.Record) bool { return r.Stamp.Time > after }
		if err := transfer.Scan(ctx, g.Env, records, nil, newer, send); err != nil {
			return err
		}
	}
	return g.v.Check()
}

// paceOut waits until the bandwidth limit for transfers lets a leader send size bytes of a snapshot.
func (g *group) paceOut(ctx context.Context, size int) error {
	if g.canSpareOne() && !g.Pacer.Out.Pass(ctx, size) {
		return ctx.Err()
	}
	return nil
}

// canSpareOne reports whether a majority is up without the replica that catches up. If not, requests are waiting for
// that replica, so its snapshot ignores the bandwidth limits for transfers.
func (g *group) canSpareOne() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	up, _ := g.reachable()
	return up > ring.Majority(g.core.Config().Voters())
}

// ifUnreached says what to do when the partition has a leader that this node has not reached for lastingCut. Behind a broken
// link that does not end by itself, since the other replicas keep their leader.
type ifUnreached bool

// lastingCut outlasts the moments in which replicas disagree about a leader that has just died or restarted.
const lastingCut = 3 * time.Second

const (
	keepAsking ifUnreached = false
	giveUp     ifUnreached = true // with errLeaderUnreached
)

var errLeaderUnreached = errors.New("this node does not reach the partition's leader")

// barrier finds the partition's leader under this node's current ring, and gets a barrier from it.
func (g *group) barrier(ctx context.Context, unreached ifUnreached) (barrier, error) {
	ctx, cancel := context.WithTimeout(ctx, barrierTimeout)
	defer cancel()
	for try, wait := 0, (system.Backoff{First: 2 * time.Millisecond, Limit: 100 * time.Millisecond}); ; try++ {
		r := g.set.slots.Ring()
		p := g.v.ID.Partition
		gen := uint64(r.Gen(p))
		members := g.v.Service.Members(r, p)
		b, err := g.ownBarrier(ctx, gen, try == 0)
		g.advance(func() {
			if g.core.Leader() == consensus.None {
				g.wantLeader(g.uptime()) // campaign here too: the replica asked next would wait for an election that its disk may prevent
			}
		})
		for hop := 0; err != nil && len(members) > 0 && hop < 2; hop++ { // a service that was removed meanwhile has none
			next := members[try%len(members)].Node
			if e := env.AsError(err); e.Code == wire.NotLeader && e.Message != "" {
				next = ring.NodeID(e.Message)
				if unreached == giveUp && g.Config.DownFor(next) >= lastingCut {
					return b, errLeaderUnreached
				}
			}
			if next != g.Node && g.Config.Up(next) {
				b, err = g.askBarrier(ctx, next, gen, barrierAsk{})
			}
		}
		if err == nil {
			return b, nil
		}
		if !g.set.hasMajority(members) || !wait.Sleep(ctx) {
			return b, wire.Errorf(wire.Unavailable, "partition %d of service %s has no leader: %v", p, g.v.Service.Name, err)
		}
	}
}

func (gs *Groups) hasMajority(members []ring.Replica) bool {
	voters := service.Established(members)
	need := ring.Majority(len(voters))
	return len(slices.DeleteFunc(voters, func(x ring.Replica) bool { return x.Node != gs.Node && !gs.Config.Up(x.Node) })) >= need
}

// CatchUp waits until p has a working leader under this node's current ring, and this node's replica has applied all
// that was committed before the call.
func (gs *Groups) CatchUp(ctx context.Context, svc *service.Service, p ring.Partition) error {
	g, err := gs.openGroup(ctx, svc, p)
	if err != nil {
		return err
	}
	b, err := g.barrier(ctx, keepAsking)
	if err != nil {
		return err
	}
	return g.applyUpTo(ctx, b, keepAsking)
}

// TryCatchUp is CatchUp for a caller that can do without it. It does not wait for a leader behind a broken link.
func (gs *Groups) TryCatchUp(ctx context.Context, svc *service.Service, p ring.Partition) slot.Freshness {
	g, err := gs.openGroup(ctx, svc, p)
	if err != nil {
		return slot.MayLag
	}
	b, err := g.barrier(ctx, giveUp)
	switch {
	case errors.Is(err, errLeaderUnreached):
		return slot.MayLag
	case err != nil:
		return slot.Leaderless
	case g.applyUpTo(ctx, b, giveUp) != nil:
		return slot.MayLag
	}
	return slot.CaughtUp
}

// applyUpTo waits until this replica has applied all entries up to a barrier.
func (g *group) applyUpTo(ctx context.Context, b barrier, unreached ifUnreached) error {
	ctx, cancel := context.WithTimeout(ctx, env.StreamTimeout)
	defer cancel()
	for {
		var unheard bool
		err := g.await(ctx, func() bool {
			if g.view.applied >= b.Index {
				return true
			}
			if !g.core.Leads() {
				g.wantLeader(g.uptime()) // looking for a leader makes an idle one resend its commit index
			}
			unheard = g.hasUnheardTerm()
			return unheard
		})
		if err != nil || !unheard {
			return err
		}
		if !system.Sleep(ctx, unheardPause) {
			return ctx.Err()
		}
		_, _ = g.barrier(ctx, unreached) // the next round tries again
	}
}

// unheardPause is the time between two barriers that are to bring about an election.
const unheardPause = 20 * time.Millisecond

// hasUnheardTerm reports whether this replica has entered a new term after the loss of its log, and can only wait for others to
// notice: it may not campaign while it is filled, and an idle leader sends it nothing. A barrier has that leader send heartbeats,
// and learn of the term. mu is held.
func (g *group) hasUnheardTerm() bool {
	return g.core.Hard().Memory == consensus.Recovering && g.core.Leader() == consensus.None && !g.mayLead()
}

// fetchSnapshot starts to copy the leader's newer records, unless that is under way. mu is held.
func (g *group) fetchSnapshot(now time.Duration) {
	c := g.core.Config()
	leader := g.core.Leader()
	gate := g.v.Gate()
	if g.fetch.running || now < g.fetch.after || leader == consensus.None || gate.Phase == admission.Catching && !g.fetch.allowed {
		return
	}
	select {
	case g.set.restores <- struct{}{}:
	default:
		return
	}
	from := c.Members[leader].Node
	gen := c.Gen
	ask := barrierAsk{Records: true, After: max(g.core.Applied().Time, g.fetch.filled.Time), Log: g.offerLog()}
	g.fetch.running = g.Tasks.Go(func() {
		ctx, cancel := transfer.WhileUp(g.Ctx, g.Env, from) // a leader that hangs must not hold up the catch-up from the next one
		defer cancel()
		b, err := g.askBarrier(ctx, from, gen, ask)
		<-g.set.restores
		g.v.Post(func(v slot.Turn) { g.restore(v, &b, err) })
	})
}

// restore finishes fetchSnapshot: if the records were copied, it restarts the log at the snapshot's position.
func (g *group) restore(v slot.Turn, b *barrier, err error) {
	restored := false
	g.advanceAndSave(v, func() bool {
		g.fetch.running = false
		g.fetch.after = g.uptime() + idleTick
		restored = err == nil && g.core.Restore(b.Mark, b.Leading)
		if restored {
			g.calls = recentCalls(b.Calls)
			g.fetch.filled = b.Mark
			g.unapplied.trim(g.core.Applied().Index, g.Valve)
			g.set.counts.snapshots.Add(1)
		}
		return restored
	})
	if !restored {
		g.Log.Debug("snapshot not restored", "service", g.v.Service.Name, "partition", g.v.ID.Partition, "err", err)
	}
}

package exact

import (
	"cmp"
	"context"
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

// barrierAsk is the body of OpBarrier. The leader of the header's gen answers with a barrier, then
// with chunks of records if they are asked for, and an empty last one.
type barrierAsk struct {
	Service string    `json:"service"`
	Records bool      `json:"records,omitempty"`
	After   uint64    `json:"after,omitempty"` // only records stamped later
	Log     *logOffer `json:"log,omitempty"`   // with records; an older leader ignores it
}

// barrier is a position in the log, no earlier than any entry that was committed when it was asked
// for. The leader's records hold all entries up to it.
type barrier struct {
	consensus.Mark
	Leading uint64        `json:"leading"` // the leader's term
	Calls   journal.Calls `json:"calls"`   // with records only

	Reusable bool `json:"reusable,omitempty"` // the stream takes a further request; an older leader closes it
}

const (
	barrierTimeout = 5 * time.Second
	afterSnapshot  = 2 * time.Second // a leader keeps its entries this long, for the follower to continue with
	maxFetches     = 64              // snapshots that a node fetches at a time, or that wait for a stream
)

// snapshotFetch is the state of a follower's catch-up from the leader's records. An entry's writes
// are stamped later than the time of the entry before, so it needs only the records after a time.
type snapshotFetch struct {
	running bool
	after   time.Duration  // the next try
	filled  consensus.Mark // the records hold all entries up to here, whatever the log says
	allowed bool           // although the slot is catching up: a snapshot will not repeat its fill
}

// openGroup returns the group of a slot, which it begins if need be.
func (gs *Groups) openGroup(ctx context.Context, svc *service.Service, p ring.Partition) (*group, error) {
	v, werr := gs.slots.Open(svc, p, 0)
	if werr != nil {
		return nil, werr
	}
	if groupOf(v) == nil {
		if err := v.Await(ctx, func(v *slot.Vnode) { v.JoinLog() }); err != nil {
			return nil, err
		}
	}
	return groupOf(v), nil
}

// ownBarrier returns a barrier if this replica leads in gen. Else the error may name a better one.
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

// snapshotPoint returns the position that a leader's records hold, and the result of missedBy. It does not wait
// for a commit, which may need the very follower that asks for the snapshot.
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
		g.keepFor(keepTime) // the follower continues with the entries since the barrier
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

// paceOut waits until the operator's limit lets a leader send size bytes of a snapshot.
func (g *group) paceOut(ctx context.Context, size int) error {
	if g.canSpareOne() && !g.Pacer.Out.Pass(ctx, size) {
		return ctx.Err()
	}
	return nil
}

// canSpareOne reports whether a majority is up without the replica that catches up. Otherwise requests wait for that,
// and the operator's limits on transfers do not apply.
func (g *group) canSpareOne() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	up, _ := g.reachable()
	return up > ring.Majority(g.core.Config().Voters())
}

// barrier gets a barrier from whichever replica leads in the installed gen.
func (g *group) barrier(ctx context.Context) (barrier, error) {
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
				g.wantLeader(g.uptime()) // the replica that is asked next holds the request, and may be unable to save its vote
			}
		})
		for hop := 0; err != nil && hop < 2; hop++ {
			next := members[try%len(members)].Node
			if e := env.AsError(err); e.Code == wire.NotLeader && e.Message != "" {
				next = ring.NodeID(e.Message)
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

// CatchUp returns when a leader is ready in the installed gen of p, and the slot's records hold all
// that was committed before the call.
func (gs *Groups) CatchUp(ctx context.Context, svc *service.Service, p ring.Partition) error {
	g, err := gs.openGroup(ctx, svc, p)
	if err != nil {
		return err
	}
	b, err := g.barrier(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, env.StreamTimeout)
	defer cancel()
	return g.await(ctx, func() bool {
		if g.view.applied < b.Index && !g.core.Leads() {
			g.wantLeader(g.uptime()) // an idle leader then repeats its commit index
		}
		return g.view.applied >= b.Index
	})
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
		g.v.Post(func(*slot.Vnode) { g.restore(&b, err) })
	})
}

// restore ends fetchSnapshot. Worker only.
func (g *group) restore(b *barrier, err error) {
	restored := false
	g.advanceAndSave(func() bool {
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

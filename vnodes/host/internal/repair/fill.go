package repair

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/tail"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// fill gives a slot that is catching up all records of the other replicas, tombstones included:
//
//  1. It copies one complete replica into a new file.
//  2. Its log, if it has one, continues from where that replica's was.
//  3. It merges what the others have besides, by their hash trees.
//
// Nothing is journaled. After a restart a slot that has its copy finds few differences.
type fill struct {
	*env.Env
	Needs
	copies     *transfer.Queue
	svc        *service.Service
	p          ring.Partition
	incomplete incomplete
	settled    time.Time // a replica that is read earlier may lack an acknowledged write

	// What a retry need not repeat.
	copied bool
	merged map[ring.NodeID]bool

	held holdings // the least that each replica had when it was read

	// Of the attempt under way.
	v   *slot.Vnode
	job *transfer.Job
}

// incomplete says what a fill does with a replica that is catching up itself.
type incomplete int

const (
	awaitIncomplete incomplete = iota // fail, to be tried again
	tryIncomplete                     // take what it has, or skip it if it cannot be read
	mergeIncomplete                   // take what it has
)

func (bf *backfill) newFill(svc *service.Service, p ring.Partition, i incomplete) *fill {
	return &fill{
		Env: bf.Env, Needs: bf.Needs, copies: &bf.copies, svc: svc, p: p, incomplete: i,
		merged: map[ring.NodeID]bool{bf.Node: true}, held: make(holdings),
	}
}

// run makes one attempt. It fails if a replica is unreachable, because that may be the only one to have some write.
func (f *fill) run(ctx context.Context, job *transfer.Job, replicas []ring.Replica) error {
	v, werr := f.Slots.Open(f.svc, f.p, 0)
	if werr != nil {
		return werr
	}
	f.v = v
	f.job = job
	applied, err := f.copyAny(ctx, replicas)
	f.Logs.Copied(ctx, f.svc, f.p, applied)
	if err != nil {
		return err
	}
	if !system.Sleep(ctx, time.Until(f.settled)) {
		return ctx.Err()
	}
	return f.mergeAll(ctx, replicas)
}

// mergeAll durably merges what the replicas have besides.
func (f *fill) mergeAll(ctx context.Context, replicas []ring.Replica) (missing error) {
	for _, x := range replicas {
		if f.merged[x.Node] {
			continue
		}
		_, err := f.mergeDifferences(ctx, x.Node)
		if err != nil && (f.incomplete != tryIncomplete || !notReadable(err)) {
			missing = fmt.Errorf("from %s: %w", x.Node, err)
			continue
		}
		f.merged[x.Node] = true
	}
	return cmp.Or(missing, f.v.Store.Sync()) // trees count records that are not durable yet
}

// forgetMerges has the next attempt compare with all replicas again.
func (f *fill) forgetMerges() { f.merged = map[ring.NodeID]bool{f.Node: true} }

func notReadable(err error) bool { return env.AsError(err).Code == wire.NotReadable }

// copyAny copies the first complete replica that it can, if there is one, and returns the position of its log.
func (f *fill) copyAny(ctx context.Context, replicas []ring.Replica) (_ consensus.Mark, failed error) {
	for _, x := range replicas {
		if f.copied || f.merged[x.Node] || x.CatchingUp || !f.Config.Up(x.Node) {
			continue
		}
		settled := !time.Now().Before(f.settled)
		applied, err := f.copyFrom(ctx, x.Node)
		if err == nil {
			f.copied = true
			f.merged[x.Node] = settled
			return applied, nil
		}
		if !notReadable(err) {
			failed = fmt.Errorf("from %s: %w", x.Node, err)
		}
	}
	return consensus.Mark{}, failed
}

// copyFrom gives the slot all records of a complete replica, and returns the position of its log. If the slot has
// half as many already, only differences travel.
func (f *fill) copyFrom(ctx context.Context, node ring.NodeID) (consensus.Mark, error) {
	c := f.v.NewCopy()
	defer c.Close()
	end, err := f.pullAll(ctx, node, func(chunk *wire.Frame, writes []storage.Write) (err error) {
		if !transfer.TakePaced(ctx, f.Env, chunk, func() { err = c.Append(writes) }) {
			return ctx.Err()
		}
		return err
	})
	switch {
	case err != nil:
	case end.Withheld:
		var whole bool
		if whole, err = f.mergeDifferences(ctx, node); err == nil && !whole {
			err = errIncomplete
		}
	case end.Records[f.svc.Name] > 0:
		err = c.Install(tail.Start(f.v))
		if err == nil {
			f.Replaced(f.v)
		}
	}
	return end.Applied, err
}

// pullAll is the pull of a copy. Large ones come from a node one at a time. Together they would be little faster, since
// bulk work runs one slice at a time; but their streams would keep all processors busy between the slices,
// and all would switch at once.
func (f *fill) pullAll(ctx context.Context, node ring.NodeID, take func(*wire.Frame, []storage.Write) error) (pullEnd, error) {
	open := pullOpen{Held: f.v.Store.Estimate().Records, AtMost: transfer.LargeBytes}
	end, err := f.pull(ctx, node, open, take)
	if err != nil || !end.Large {
		return end, err
	}
	done, err := f.copies.Await(ctx, f.job, node)
	if err != nil {
		return end, err
	}
	defer done()
	open.AtMost = 0
	return f.pull(ctx, node, open, take)
}

// mergeDifferences merges the records of node's replica that the slot may lack. whole is false if that is catching
// up itself.
func (f *fill) mergeDifferences(ctx context.Context, node ring.NodeID) (whole bool, err error) {
	partial := f.incomplete != awaitIncomplete
	merge := func(_ *wire.Frame, writes []storage.Write) error {
		return mergeTrusted(f.Env, f.v, slot.FromReplica, writes)
	}
	differ := everything()
	whole = true
	err = narrow(ctx, f.Env, func() time.Duration { return scanTime(f.v.Store.Estimate()) }, func() (bool, error) {
		f.Pacer.Count(ctx, f.v.Store)
		end, err := f.pull(ctx, node, pullOpen{Partial: partial, Summary: true}, merge)
		whole = whole && !end.Partial
		if err != nil || end.Summary == nil {
			differ = selection{} // an older node has sent all records instead
			return false, err
		}
		own, err := summarize(f.v.Store)
		if err == nil {
			err = differ.narrow(own, end.Summary)
		}
		return !differ.empty(), err
	})
	if err != nil || differ.empty() {
		return whole, err
	}
	end, err := f.pull(ctx, node, pullOpen{Partial: partial, Only: &differ}, merge)
	return whole && !end.Partial, err
}

// mergeTrusted merges records that the cluster has accepted before, and moves the clock past them.
func mergeTrusted(e *env.Env, v *slot.Vnode, from slot.Origin, writes []storage.Write) error {
	for i := range writes {
		e.Clock.ObserveTrusted(writes[i].Record.Stamp.Time)
	}
	return v.MergeFrom(from, writes)
}

package indexes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/follow"
	"github.com/ringcore/ringcore/internal/services/index"
	"github.com/ringcore/ringcore/internal/services/walk"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/vnodes/host"
)

const (
	firstPause = 20 * time.Millisecond
	maxPause   = 10 * time.Second
	// restFactor keeps a fill that fails again and again from scanning all the time.
	restFactor = 4
)

// Run fills incomplete indexes while this node is raft's leader, until ctx ends. publish commits the Notes.
func (k *Keeper) Run(ctx context.Context, c *view.Cluster, publish func() error) {
	var fillers sync.WaitGroup
	for _, id := range k.All {
		f := filler{keeper: k, c: c, id: id, publish: publish}
		fillers.Go(func() { f.run(ctx) })
	}
	fillers.Wait()
}

// filler fills one index. It stores nothing of its progress: the next try skips the keys whose ledgers are right.
type filler struct {
	keeper  *Keeper
	c       *view.Cluster
	id      index.ID
	publish func() error
}

// NeedsFill reports whether an index is incomplete, and nothing keeps raft's leader from filling it.
func NeedsFill(st *metadata.State, id index.ID) bool { return maintained(st, id) && !Complete(st, id) }

func (f *filler) due(st *metadata.State) bool { return NeedsFill(st, f.id) }

func (f *filler) run(ctx context.Context) {
	for ctx.Err() == nil {
		if _, err := f.c.Meta.Await(ctx, f.due); err != nil {
			return
		}
		while, cancel := f.c.Meta.While(ctx, f.due)
		f.insist(while)
		cancel()
		f.keeper.report(f.id, "")
	}
}

// insist tries to fill the index until ctx ends, as it does when the index is complete.
func (f *filler) insist(ctx context.Context) {
	for try := 0; ctx.Err() == nil; try++ {
		pause := system.Backoff{First: firstPause, Limit: maxPause}.Delay(try)
		if !f.c.Meta.Leading() {
			f.keeper.report(f.id, "")
			system.Sleep(ctx, min(pause, time.Second))
			continue
		}
		began := time.Now()
		err := f.fill(ctx)
		if err != nil && ctx.Err() == nil {
			f.keeper.report(f.id, "filling it has failed, and will be tried again: "+err.Error())
		}
		if err != nil && !follow.Transient(err) {
			pause = max(pause, restFactor*time.Since(began))
		}
		system.Sleep(ctx, pause)
	}
}

// fill marks the index as complete in the epoch in which it began. So the mark of anything that spoils the index
// meanwhile is the later one.
func (f *filler) fill(ctx context.Context) error {
	st := f.c.Meta.State()
	if !f.due(st) {
		return nil
	}
	if unwatched(st, f.id) {
		return f.markDamaged()
	}
	if err := f.visit(ctx, "filled", f.id.FillBody()); err != nil {
		return err
	}
	// Only now, or a key that fails would have all ledgers posted again in each try.
	if err := f.repair(ctx, st); err != nil {
		return err
	}
	if err := f.awaitPosts(ctx); err != nil {
		return err
	}
	f.keeper.noteFilled(f.id, st)
	f.c.Log.Info("index filled", "service", f.id.Service, "index", f.id.Name)
	return f.publish()
}

// visit runs the commands that a listing yields. A key that fails does not hold up the others.
func (f *filler) visit(ctx context.Context, being string, listing []byte) error {
	var first error
	visited := 0
	cluster := walk.Cluster{Router: f.c.Router, Ring: f.c.Meta.Ring, Trips: f.c.Trips, SkipStrays: true}
	err := walk.Pass(ctx, cluster, f.id.Service, listing, func(key []byte, failure error) error {
		switch {
		case follow.Transient(failure):
			return failure
		case failure == nil:
			visited++
			f.keeper.report(f.id, fmt.Sprintf("it is being %s (keys so far: %d)", being, visited))
		case first == nil:
			first = fmt.Errorf("key %.200q: %w", key, failure)
		}
		return nil
	})
	return cmp.Or(err, first)
}

// awaitPosts waits until the posts that are under way now have run. Later ones are the index's usual lag.
func (f *filler) awaitPosts(ctx context.Context) error {
	var newest time.Time
	disordered := false
	err := f.eachPost(ctx, func(post *host.DeferredCall) {
		if post.To != 0 && post.Time.After(newest) {
			newest = post.Time
		}
	})
	for try := 0; err == nil; try++ {
		left := 0
		err = f.eachPost(ctx, func(post *host.DeferredCall) {
			hasFailed := post.To == 0 || post.Error != "" // its Time is no longer that of its sending
			disordered = disordered || post.To == 0 && index.NeedsOrder(post.Body)
			if hasFailed || !post.Time.After(newest) {
				left++
			}
		})
		if left == 0 {
			break
		}
		f.keeper.report(f.id, fmt.Sprintf("it waits for its messages (%d), which carry updates of the index: see ringcore service pending %s, and service parked", left, f.id.Service))
		system.Sleep(ctx, system.Backoff{First: firstPause, Limit: maxPause}.Delay(try))
	}
	if disordered { // another repair undoes that, and overrides the mark of this one
		err = cmp.Or(err, f.markDamaged())
	}
	return cmp.Or(err, ctx.Err())
}

// eachPost calls fn with the service's pending and parked posts.
func (f *filler) eachPost(ctx context.Context, fn func(*host.DeferredCall)) error {
	for _, parked := range []bool{false, true} {
		read, err := f.c.Newest().EachDeferred(ctx, f.id.Service, admin.DeferredQuery{Parked: parked}, func(call *host.DeferredCall) {
			if call.Bucket == index.Bucket {
				fn(call)
			}
		})
		if err != nil {
			return err
		}
		if !read.Complete {
			return errors.New("the messages of some partitions could not be listed")
		}
	}
	return nil
}

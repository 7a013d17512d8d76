package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// tombstoneGC raises the watermarks below which tombstones may be collected.
type tombstoneGC struct {
	*env.Env
	Needs
	raised atomic.Int64
}

// watermarkRound raises watermarks to one time during a round of comparisons:
//
//  1. Every member promises to issue no older stamp, and lists the partitions for which it
//     keeps writes outside a slot. Any other older write is on a replica already, because
//     coordinators are replicas.
//  2. All replicas of a partition compare until nothing differs.
//  3. The watermarks are proposed together. Metadata refuses those of partitions whose
//     replicas have changed or are moving.
//
// Tombstones are collected only below the previous watermark. All replicas knew that one
// when they last compared, so a late write either met the tombstone then or is refused now.
//
// A service that some member does not run is left out of all three steps, and keeps its watermarks.
type watermarkRound struct {
	gc    *tombstoneGC
	time  uint64 // 0 if a member did not answer
	kept  map[ring.Partition]bool
	asked []ring.NodeID
	rises []env.WatermarkRise

	without []string // the services that are left out
}

// keepsAsk is the body of OpKeeps, keepsAnswer the reply's.
type keepsAsk struct {
	Time    uint64   `json:"time"`
	Without []string `json:"without,omitempty"` // services that the answer need not cover
}

type keepsAnswer struct {
	Partitions []ring.Partition `json:"partitions"`
}

// beginRound does step 1.
func (gc *tombstoneGC) beginRound(ctx context.Context) *watermarkRound {
	f := &watermarkRound{gc: gc, kept: make(map[ring.Partition]bool), asked: append(gc.Transfers.Others(), gc.Node)}
	f.without = gc.Config.ByService.Incomparable()
	f.time = clock.Time(gc.StampsAgo(clock.MaxAhead + gc.Config.WatermarkLag))
	if f.time == 0 {
		return f
	}
	ask := keepsAsk{Time: f.time, Without: f.without}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, node := range f.asked {
		asking.Go(func() {
			kept, err := gc.askKeeps(ctx, node, ask)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				gc.Log.Debug("GC watermarks cannot rise", "node", node, "err", err)
				f.asked = slices.DeleteFunc(slices.Clone(f.asked), func(n ring.NodeID) bool { return n == node })
			}
			for _, p := range kept {
				f.kept[p] = true
			}
		})
	}
	asking.Wait()
	if len(f.asked) < len(gc.Transfers.Others())+1 {
		f.time = 0
	}
	return f
}

// askKeeps asks one member, or this node.
func (gc *tombstoneGC) askKeeps(ctx context.Context, node ring.NodeID, ask keepsAsk) ([]ring.Partition, error) {
	if node == gc.Node {
		return gc.keeps(ask.Time, ask.Without...)
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var answer keepsAnswer
	_, err := transfer.Ask(ctx, gc.Env, node, wire.OpKeeps, ask, &answer)
	return answer.Partitions, err
}

// serveKeeps answers OpKeeps.
func (gc *tombstoneGC) serveKeeps(_ context.Context, ask *keepsAsk) (any, error) {
	partitions, err := gc.keeps(ask.Time, ask.Without...)
	return keepsAnswer{partitions}, err
}

// keeps lists the partitions for which this node has hints, ready staging files or leftover
// files. From now on, even after a restart, it issues no stamp up to t.
func (gc *tombstoneGC) keeps(t uint64, without ...string) ([]ring.Partition, error) {
	if err := gc.checkComparable(without); err != nil {
		return nil, err
	}
	if now := clock.Time(gc.StampTime()); t > now {
		return nil, fmt.Errorf("%w: a GC watermark by %d ms", clock.ErrAhead, (t-now)>>16)
	}
	if err := gc.Clock.Pass(t); err != nil {
		return nil, err
	}
	covered := func(svc *service.Service) bool { return !slices.Contains(without, svc.Name) }
	var all []ring.Partition
	for p := range ring.Partition(gc.Slots.Ring().Q()) {
		if left, _ := gc.Slots.Leftovers(p); slices.ContainsFunc(left, covered) { // such a file may be merged into the new owner's
			all = append(all, p)
		}
	}
	ctx, cancel := context.WithTimeout(gc.Ctx, idleWait)
	defer cancel()
	all = slices.Concat(all, gc.Logs.UnappliedBefore(t, without...), gc.Staging.ReadyPartitions(), gc.Hinted(ctx, without...))
	slices.Sort(all)
	return slices.Compact(all), nil
}

// checkComparable fails if some member does not run a service, unless that is among without.
func (gc *tombstoneGC) checkComparable(without []string) error {
	lacking := gc.Config.ByService.Incomparable()
	if len(lacking) == 0 {
		return errors.Join(gc.CheckNoneIdle(), gc.Config.Registry.CheckMembers())
	}
	for _, svc := range gc.IdleServices() {
		lacking = append(lacking, svc.Name)
	}
	for _, name := range lacking {
		if !slices.Contains(without, name) {
			return wire.Errorf(wire.Refused, "service %s is not running on all members", name)
		}
	}
	return nil
}

// add notes that all replicas of p have compared since the round began.
func (f *watermarkRound) add(p ring.Partition, gen ring.Gen) {
	if watermark, _ := f.gc.Config.GCWatermarks.Watermark(p); f.time > watermark && !f.kept[p] {
		f.rises = append(f.rises, env.WatermarkRise{Partition: p, Gen: gen, Time: f.time})
	}
}

// raise does step 3.
func (f *watermarkRound) raise(ctx context.Context) {
	if f.time == 0 || len(f.rises) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if err := f.gc.Config.ByService.RaiseWithout(ctx, f.rises, f.asked, f.without); err != nil {
		f.gc.Log.Info("GC watermarks not raised", "items", len(f.rises), "err", err)
		return
	}
	f.gc.raised.Add(int64(len(f.rises)))
}

// collectInMemory collects the tombstones of memory storage. On disk they go when their file
// is compacted.
func (gc *tombstoneGC) collectInMemory() {
	if !gc.Config.Memory {
		return
	}
	for _, v := range gc.Slots.All() {
		v.Store.CollectTombstones(gc.CollectBelow(gc.Identity(v.Service, v.ID.Partition, "")))
	}
}

package host

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/exact"
	"github.com/ringcore/ringcore/vnodes/host/internal/resize"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// ErrCannotSplit marks an error of a Resize that another try would meet again.
var ErrCannotSplit = resize.ErrImpossible

// Resize is this node's part of a resize: a method for each ring.Phase, and the Manager that serves afterwards.
// Its methods but Progress are for one goroutine. A phase that has failed can be tried again, unless it is Broken.
type Resize struct {
	m, next *Manager
	split   *resize.Split
	broken  bool
	release func() // ends the drain; nil without one

	reinstate  func() // ends Resign; nil without that
	resignedAt time.Time
}

const (
	shortPass   = 50 * time.Millisecond // tails that take this long to pass on are left to the seal
	inheritings = 1024                  // at once; they share a sync
	lullTime    = time.Minute           // from when this node is ready for a try, while the others may not be
	sampleSize  = 100                   // records of each slot that CheckSplit reads
	resignPoll  = 5 * time.Millisecond
	resignSlack = 5 * time.Second // by which the members may begin to resign at different times
)

// SplitBytes is about how much disk the copies of records take, whose keys and values have that many bytes.
func SplitBytes(records, bytes int64) int64 { return resize.DiskBytes(records, bytes) }

// Ring is the newest ring of the Manager's size.
func (m *Manager) Ring() *ring.Ring { return m.env.Rings.Ring() }

// RemoveOtherSizes deletes the files that a resize has left behind, or has made in vain. No Resize may be open.
func (m *Manager) RemoveOtherSizes() error { return m.env.RemoveOtherSizes() }

// CheckSplit fails if one of the first records of this node's slots has no place in a ring of q partitions.
func (m *Manager) CheckSplit(q int) (failed error) {
	r := m.Ring()
	for _, svc := range m.env.Services {
		for p := range ring.Partition(r.Q()) {
			v, err := m.slots.Open(svc, p, 0)
			if err != nil {
				continue
			}
			rule, left := resize.Rule{Service: svc, Ring: r, Partition: p, To: q}, sampleSize
			_ = v.Store.Ascend(nil, func(key []byte, r vnodes.Record) bool { // the store reports its damage
				_, _, failed = rule.Place(key, r)
				left--
				return failed == nil && left > 0
			})
			if failed != nil {
				return failed
			}
		}
	}
	return nil
}

// BeginResize begins the resize that the ring has. openFiles is Config.OpenFiles for the larger ring.
func (m *Manager) BeginResize(ctx context.Context, openFiles int) (*Resize, error) {
	m.slots.Install()
	r := m.slots.Ring()
	if r.Policy.Split.Phase != ring.Copying {
		return nil, errors.New("the ring of the resize is not installed yet")
	}
	if err := m.checkWhole(ctx); err != nil {
		return nil, err
	}
	e, err := m.env.OpenNext(r, openFiles)
	if err != nil {
		return nil, err
	}
	z := &Resize{m: m}
	if z.next, err = newManager(e); err != nil {
		return nil, err
	}
	z.next.deferred.SharePlaces(m.deferred)
	z.next.slots.ShareUnlogged(m.slots)
	if z.split, err = resize.New(m.slots, r, e); err != nil {
		return nil, errors.Join(err, z.next.Close(), m.RemoveOtherSizes())
	}
	return z, nil
}

// checkWhole fails unless all records of this node are in its slots, and those are intact.
func (m *Manager) checkWhole(ctx context.Context) error {
	if err := cmp.Or(m.env.Config.Registry.CheckMembers(), m.env.CheckNoneIdle()); err != nil {
		return err
	}
	for id := range m.slots.Matching(func(slot.State) bool { return true }) {
		return fmt.Errorf("partition %d of service %s is damaged, or is catching up", id.Partition, m.env.Services[id.Service].Name)
	}
	if kept := m.hints.KeptPartitions(ctx); len(kept) > 0 {
		return fmt.Errorf("it has hints for partition %d", kept[0])
	}
	for p := range ring.Partition(m.Ring().Q()) {
		if left, decided := m.slots.Leftovers(p); len(left) > 0 || !decided {
			return fmt.Errorf("it still has a copy of partition %d, which has moved", p)
		}
	}
	return nil
}

// Progress counts the records that are copied, and about how many there are.
func (z *Resize) Progress() (copied, total int64) { return z.split.Progress() }

// Broken reports whether the children may lack records for good.
func (z *Resize) Broken() bool { return z.broken }

// Copy returns when the children have got all records once.
func (z *Resize) Copy(ctx context.Context) error {
	if done, err := z.split.Scan(ctx); !done {
		z.broken = err != nil
		return cmp.Or(err, ctx.Err())
	}
	return nil
}

// CatchUp returns when the slots and their logs are up to date, and their children are close behind.
func (z *Resize) CatchUp(ctx context.Context) error {
	if err := cmp.Or(z.Follow(), z.m.checkWhole(ctx)); err != nil {
		return err
	}
	if err := z.checkLull(); err != nil {
		return err
	}
	var slots errgroup.Group
	slots.SetLimit(convertAtOnce)
	for v := range z.split.Families() {
		if exact.UsesLog(z.m.env, v.Service) {
			slots.Go(func() error { return z.m.groups.CatchUp(ctx, v.Service, v.ID.Partition) })
		}
	}
	behind := slots.Wait()
	for before := time.Duration(math.MaxInt64); ; {
		began := time.Now()
		if err := z.Follow(); err != nil {
			return err
		}
		took := time.Since(began)
		if took < shortPass || took > before-before/10 || ctx.Err() != nil { // the disk may be slow, or the writers fast
			return behind
		}
		before = took
	}
}

// checkLull has slow timers and messages rest until the switch, and fails while one is still running: a try would pause
// the cluster in vain.
func (z *Resize) checkLull() error {
	z.m.slots.AskForLull(z, lullTime)
	for _, v := range z.m.slots.All() {
		if v.InSlowTurn() {
			return fmt.Errorf("a slow timer or message is running in partition %d of service %s", v.ID.Partition, v.Service.Name)
		}
	}
	return nil
}

// Follow passes what has changed on to the children.
func (z *Resize) Follow() error {
	err := z.split.PassTails()
	z.broken = z.broken || err != nil
	return err
}

// Resign has all calls of WhileLeading on this node return, and lets none begin until Reinstate.
func (z *Resize) Resign(ctx context.Context) error {
	if z.reinstate == nil {
		z.reinstate = z.m.leading.Hold()
		z.resignedAt = time.Now()
	}
	for !z.m.leading.Resigned() {
		if err := z.Follow(); err != nil {
			return err
		}
		if !system.Sleep(ctx, resignPoll) {
			return errors.New("a call of WhileLeading has not returned yet")
		}
	}
	return nil
}

// ResignedInVain reports whether Resign has lasted for longer than any other member can need for its own.
func (z *Resize) ResignedInVain() bool {
	return z.reinstate != nil && time.Since(z.resignedAt) > z.m.env.Tries.Grace()+resignSlack
}

// Reinstate lets WhileLeading begin again.
func (z *Resize) Reinstate() {
	if z.reinstate != nil {
		z.reinstate()
		z.reinstate = nil
	}
}

// Drain holds new transactions and deliveries until Resume, and returns when none is under way here.
func (z *Resize) Drain(ctx context.Context) error {
	if z.release == nil {
		z.release = z.m.HoldSpanning()
	}
	for {
		err := z.checkDrained()
		if err == nil {
			return z.Follow()
		}
		if !system.Sleep(ctx, 2*time.Millisecond) {
			return err
		}
	}
}

func (z *Resize) checkDrained() error {
	if slots := z.m.Undrained(); len(slots) > 0 {
		return fmt.Errorf("a transaction or a message is still under way in %s", slots[0])
	}
	return nil
}

// Resume ends the drain, and SuspendQueries.
func (z *Resize) Resume() {
	z.m.slots.Queries().Resume()
	if z.release != nil {
		z.release()
		z.release = nil
	}
}

// Pause returns when no command runs or waits in a slot, and the logs that are led here are complete everywhere.
// The ring is paused.
func (z *Resize) Pause(ctx context.Context) error {
	if err := z.inWorkers(ctx, slot.Turn.RetryHeld); err != nil {
		return err
	}
	return z.m.groups.AwaitApplied(ctx)
}

// RunsQueries reports whether a query's handler runs that has not promised to be quick.
func (z *Resize) RunsQueries() bool { return z.RunsQuerySince(time.Now()) }

// RunsQuerySince is RunsQueries for those that began no later than t.
func (z *Resize) RunsQuerySince(t time.Time) bool { return z.m.slots.Queries().RunsSince(t) }

// SuspendQueries has those of them that have not begun answered with wire.Busy, until Resume. Their routers send them again
// after the pause.
func (z *Resize) SuspendQueries() { z.m.slots.Queries().Suspend() }

// DetachQueries prepares the running queries to go on after the switch, and reports whether all of them now can. It is
// called until they can. It may add entries to logs, so Pause must follow.
func (z *Resize) DetachQueries() bool { return z.m.slots.Queries().Detach() }

// QueryNeedsVnodeAt reports whether a query that cannot go on after the switch is likely to be running at t.
func (z *Resize) QueryNeedsVnodeAt(t time.Time) bool { return z.m.slots.Queries().BoundAt(t) }

// AwaitQueries returns when no caller waits for a query that has gone on after the switch, or when ctx ends. Delete
// would take their files away.
func (m *Manager) AwaitQueries(ctx context.Context) { m.slots.Queries().Wait(ctx) }

// inWorkers runs fn in the workers of all vnodes, behind what they are doing.
func (z *Resize) inWorkers(ctx context.Context, fn func(slot.Turn)) error {
	var vs errgroup.Group
	for _, v := range z.m.slots.All() {
		vs.Go(func() error {
			if err := v.Await(ctx, fn); err != nil {
				return fmt.Errorf("partition %d of service %s is busy: %w", v.ID.Partition, v.Service.Name, err)
			}
			return nil
		})
	}
	return vs.Wait()
}

// Seal makes the children complete and durable. The ring is sealed. The sums of all members add up to zero if the
// replicas of each partition have applied the same log.
func (z *Resize) Seal(ctx context.Context) (sum uint64, err error) {
	if err := z.Pause(ctx); err != nil {
		return 0, err
	}
	if err := cmp.Or(z.m.checkWhole(ctx), z.checkDrained()); err != nil {
		return 0, err
	}
	var work errgroup.Group
	work.SetLimit(inheritings)
	for v, children := range z.split.Families() {
		if !exact.UsesLog(z.m.env, v.Service) {
			continue
		}
		log, intact := exact.Successor(v)
		if !intact {
			err = fmt.Errorf("the log of partition %d of service %s is not up to date", v.ID.Partition, v.Service.Name)
		}
		r, p := z.m.Ring(), v.ID.Partition
		sum += logSum(v.ID, r.Place(p, z.m.env.Node), len(v.Service.Members(r, p)), log.Applied.Time)
		for _, c := range children {
			work.Go(func() error { return z.next.groups.Inherit(z.next.env.Services[v.ID.Service], c.Partition, log) })
		}
	}
	work.Go(func() error { return z.next.env.Clock.Pass(z.m.env.Clock.Latest()) })
	err = cmp.Or(err, z.inWorkers(ctx, func(slot.Turn) {})) // a worker notes writes in the tails after it has stored them
	return sum, errors.Join(err, z.Follow(), work.Wait())
}

// logSum is a replica's part of the sum of Seal. It adds a hash of its own position, and subtracts the one that the next
// replica adds if it has the same.
func logSum(id service.VnodeID, place, replicas int, position uint64) uint64 {
	hash := func(place int) uint64 {
		var b []byte
		for _, n := range []uint64{uint64(id.Service), uint64(id.Partition), uint64(place % replicas), position} {
			b = binary.BigEndian.AppendUint64(b, n)
		}
		return xxhash.Sum64(b)
	}
	return hash(place) - hash(place+1)
}

// Switch starts the Manager of the larger ring, which is in force. The caller then stops and deletes the former one.
func (z *Resize) Switch() (*Manager, error) {
	next := z.next
	for v, children := range z.split.Families() {
		svc := next.env.Services[v.ID.Service]
		for _, c := range children {
			if c.Store != nil {
				next.env.Observe(svc, c.Store.MaxTime())
				next.slots.Adopt(svc, c.Partition, c.Store, 0)
			}
		}
	}
	return next, next.start()
}

// InheritRepairs takes over the history of requested repairs from the stopped Manager of a smaller ring. Those that
// have not ended go on.
func (m *Manager) InheritRepairs(former *Manager) {
	m.repair.Inherit(former.Repairs().Runs, former.Ring().Q())
}

// Stop ends all work of the Manager and its vnodes. It leaves the files to Close or Delete, which may take long.
func (m *Manager) Stop() {
	m.env.Stop()
	for _, v := range m.slots.WithFallbacks() {
		v.Stop()
	}
}

// Delete is Close for a Manager that was succeeded, once that is durable. It flushes nothing, and frees its memory.
func (m *Manager) Delete() error {
	m.Stop()
	return errors.Join(m.slots.DropAll(), m.Close())
}

// Discard deletes the children.
func (z *Resize) Discard() error {
	z.m.slots.EndLull(z)
	z.Resume()
	z.Reinstate()
	return errors.Join(z.split.Close(true), z.next.Close(), z.m.RemoveOtherSizes())
}

// Close ends the Resize because the node stops. The children stay, since the switch may be committed.
func (z *Resize) Close() error {
	z.Resume()
	z.Reinstate()
	return errors.Join(z.split.Close(false), z.next.Close())
}

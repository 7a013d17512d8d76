package resize

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/scan"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/tail"
	"github.com/ringcore/ringcore/vnodes/storage"
)

const (
	tailsEvery  = time.Second // how often the scans stop to pass recent writes on, which bounds the memory of those
	tailsAtOnce = 64          // slots whose writes are passed on concurrently, so that they share syncs
)

// Split is the copying of all slots of a node.
type Split struct {
	slots   *slot.Table
	to      *env.Env
	parents []*parent
	scanned int // how many of the parents are scanned completely
	passed  time.Time

	copied, total atomic.Int64 // records
}

// parent is a slot that is being split.
type parent struct {
	*children
	v    *slot.Vnode
	tail *tail.Tail // nil before the scan
	next []byte     // the key at which the scan continues
}

// New prepares the split of the slots of ring r into to, which is empty.
func New(slots *slot.Table, r *ring.Ring, to *env.Env) (*Split, error) {
	s := &Split{slots: slots, to: to}
	var size int64
	for _, svc := range slots.Services {
		for p := range ring.Partition(r.Q()) {
			if !svc.PlacedOn(r, p, slots.Node) {
				continue
			}
			v, err := slots.Open(svc, p, 0)
			if err != nil {
				return nil, err
			}
			s.parents = append(s.parents, &parent{v: v, children: newChildren(to, Rule{svc, r, p, r.Policy.Split.To})})
			d := v.Store.Estimate()
			size += DiskBytes(d.Records, d.Bytes)
			s.total.Add(d.Records)
		}
	}
	return s, checkRoom(to, size)
}

// DiskBytes is about the size of a new file with records whose keys and values have that many bytes.
func DiskBytes(records, bytes int64) int64 { return (bytes + 48*records) * 9 / 8 }

// Progress counts the records that were scanned, and about how many there are. Any goroutine may call it.
func (s *Split) Progress() (copied, total int64) {
	copied = s.copied.Load()
	return copied, max(copied, s.total.Load())
}

// Scan copies all records. If ctx ends it reports false, and the next call continues. After an error the Split is of
// no further use.
func (s *Split) Scan(ctx context.Context) (done bool, err error) {
	s.passed = time.Now()
	for s.scanned < len(s.parents) {
		x := s.parents[s.scanned]
		if x.tail == nil {
			x.tail = tail.Start(x.v)
			if err := x.v.Store.Sync(); err != nil { // what was appended before the tail began
				return false, err
			}
		}
		last, err := s.scanChunk(ctx, x)
		if err != nil && errors.Is(err, ctx.Err()) { // it has read nothing
			return false, nil
		}
		err = errors.Join(err, s.slots.Failpoint(wire.ResizeChunk))
		if last && err == nil {
			err = x.endFill()
			s.scanned++
		}
		if err == nil && time.Since(s.passed) > tailsEvery {
			err = s.PassTails()
		}
		if err != nil || ctx.Err() != nil {
			return false, err
		}
	}
	s.total.Store(s.copied.Load())
	return true, nil
}

func (s *Split) scanChunk(ctx context.Context, x *parent) (last bool, err error) {
	var records int64
	slice := scan.Slice{
		Pacer: s.slots.Pacer, From: x.next,
		Take: func(key []byte, r vnodes.Record) bool {
			records++
			hasRoom := x.add(key, r)
			return hasRoom && records < chunkRecords
		},
		Finish: func() error {
			s.copied.Add(records)
			return errors.Join(x.write(), checkRoom(s.to, 0))
		},
	}
	next, _, err := slice.Run(ctx, x.v.Store)
	if err != nil {
		return false, err
	}
	x.next = next
	return next == nil, nil
}

// PassTails gives the children of the scanned slots what has changed since the last call. When it returns, they
// durably have all that the parents had at its start. After an error the Split is of no further use.
func (s *Split) PassTails() error {
	var tails errgroup.Group
	tails.SetLimit(tailsAtOnce)
	for _, x := range s.parents[:s.scanned] {
		if s.slots.Get(x.Service, x.Partition) != x.v {
			tails.Go(func() error { return fmt.Errorf("partition %d of service %s was rebuilt", x.Partition, x.Service.Name) })
		} else if keys := x.tail.Take(); len(keys) > 0 {
			tails.Go(func() error { return x.pass(keys) })
		}
	}
	if err := errors.Join(tails.Wait(), checkRoom(s.to, 0)); err != nil {
		return err
	}
	s.passed = time.Now()
	return s.markFiles()
}

func (x *parent) pass(keys map[string]struct{}) error {
	var failed error
	err := x.v.Store.VisitKeys(keys, func(key []byte, r vnodes.Record) bool {
		hasRoom := x.add(key, r)
		if !hasRoom {
			failed = x.write()
		}
		return failed == nil
	})
	if err := cmp.Or(err, failed); err != nil {
		return err
	}
	return x.write()
}

// markFiles journals the new files, so that a lost one is noticed after the switch.
func (s *Split) markFiles() error {
	var changes []storage.Change
	for _, x := range s.parents[:s.scanned] {
		for i, st := range x.stores {
			if st != nil && !x.marked[i] {
				x.marked[i] = true
				changes = append(changes, storage.Change{Key: journal.FilePrefix + x.Service.File(x.numbers[i]), Value: []byte{}})
			}
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return impossible(<-s.to.Journal.Apply(changes...))
}

// Child is a slot of the larger ring.
type Child struct {
	Partition ring.Partition
	Store     storage.Store // nil if it has no records
}

// Families yields each parent with its children.
func (s *Split) Families() iter.Seq2[*slot.Vnode, []Child] {
	return func(yield func(*slot.Vnode, []Child) bool) {
		for _, x := range s.parents {
			all := make([]Child, len(x.numbers))
			for i, p := range x.numbers {
				all[i] = Child{p, x.stores[i]}
			}
			if !yield(x.v, all) {
				return
			}
		}
	}
}

// Close ends the tails and closes the children. With drop it deletes them.
func (s *Split) Close(drop bool) error {
	var errs []error
	for _, x := range s.parents {
		if x.tail != nil {
			x.tail.Stop()
		}
		for _, st := range x.stores {
			if st != nil && drop {
				errs = append(errs, st.Drop())
			} else if st != nil {
				errs = append(errs, st.Close())
			}
		}
	}
	return errors.Join(errs...)
}

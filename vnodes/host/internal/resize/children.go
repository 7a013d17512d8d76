package resize

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"sync"
	"syscall"

	"github.com/ringcore/ringcore/internal/services/statebucket"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/storage"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// chunkBytes is about how many bytes of records are read before they are written.
const chunkBytes = 256 << 10

// chunkRecords ends a chunk whose records are tiny, or go to no child.
const chunkRecords = chunkBytes / 32

// children are the stores that one slot is split into.
type children struct {
	Rule
	env     *env.Env // of the larger ring
	numbers []ring.Partition
	stores  []storage.Store // nil until a child gets a record
	marked  []bool          // the journal has its file
	filling bool            // records come in the order of their keys
	named   bool            // a record of a named bucket has come

	chunk  [][]storage.Write // by child: added and not written
	bytes  []byte            // of their keys and values
	failed error             // the error that add has met
}

func newChildren(to *env.Env, u Rule) *children {
	numbers := u.Partition.Children(u.Ring.Q(), u.To)
	return &children{
		Rule: u, env: to, numbers: numbers, filling: to.Disk != nil,
		stores: make([]storage.Store, len(numbers)), marked: make([]bool, len(numbers)), chunk: make([][]storage.Write, len(numbers)),
	}
}

// add copies a record into the chunk, and reports whether that has room for more.
func (c *children) add(key []byte, r vnodes.Record) (more bool) {
	child, placed, err := c.Place(key, r)
	if err == nil && c.Service.PlacedByBucket() && !hidden.Is(key) {
		err = c.evict(key, r.Stamp, child)
	}
	c.failed = err
	if err != nil || child == None {
		return err == nil
	}
	key = placed
	at := len(c.bytes)
	c.bytes = append(append(c.bytes, key...), r.Value...)
	w := storage.Write{Key: c.bytes[at : at+len(key) : at+len(key)], Record: r}
	w.Record.Value = c.bytes[at+len(key) : len(c.bytes) : len(c.bytes)]
	if child != All {
		c.chunk[child] = append(c.chunk[child], w)
	} else {
		for i := range c.chunk {
			c.chunk[i] = append(c.chunk[i], w)
		}
	}
	return len(c.bytes) < chunkBytes
}

// evict deletes a state from the children other than owner. It is there if its key has passed to another bucket since
// it was copied.
func (c *children) evict(key []byte, stamp vnodes.Stamp, owner int) error {
	c.named = c.named || statebucket.Named(stamp) || c.Service.Buckets.Declared != ""
	if c.filling || !c.named {
		return nil
	}
	for i, st := range c.stores {
		if st == nil || i == owner {
			continue
		}
		old, found, err := st.Latest(key)
		if err != nil {
			return err
		}
		if found && !old.Deleted() {
			old.Stamp.Time = stamp.Time
			c.chunk[i] = append(c.chunk[i], storage.Write{Key: bytes.Clone(key), Record: vnodes.Record{Stamp: old.Stamp, Flags: vnodes.FlagTombstone}})
		}
	}
	return nil
}

// write appends the chunk to the stores, and waits for them.
func (c *children) write() error {
	if c.failed != nil {
		return impossible(c.failed)
	}
	errs := make([]error, len(c.chunk))
	var written sync.WaitGroup
	for i, writes := range c.chunk {
		if len(writes) == 0 {
			continue
		}
		if c.stores[i] == nil {
			errs[i] = c.create(i)
			if errs[i] != nil {
				continue
			}
		}
		written.Add(1)
		c.stores[i].Append(writes, func(err error) {
			errs[i] = err
			written.Done()
		})
	}
	written.Wait()
	for i := range c.chunk {
		c.chunk[i] = c.chunk[i][:0]
	}
	c.bytes = c.bytes[:0]
	if !c.filling {
		c.release()
	}
	return impossible(cmp.Or(errs...))
}

// release gives the chunk's memory up. A store in memory keeps what it is given.
func (c *children) release() {
	c.bytes = nil
	clear(c.chunk)
}

func (c *children) create(i int) error {
	create := c.env.Storage.Create
	if c.filling {
		create = c.env.Disk.Fill
	}
	st, err := create(c.env.Identity(c.Service, c.numbers[i], ""), c.Service.File(c.numbers[i]))
	if err == nil {
		c.stores[i] = st
	}
	return err
}

// endFill makes the files durable. Later records may come in any order.
func (c *children) endFill() error {
	c.filling = false
	c.release()
	errs := make([]error, len(c.stores))
	var finished sync.WaitGroup
	for i, st := range c.stores {
		if st != nil {
			finished.Go(func() {
				st, errs[i] = storage.FinishFill(st)
				if errs[i] == nil {
					c.stores[i] = st
				}
			})
		}
	}
	finished.Wait()
	return impossible(cmp.Or(errs...))
}

// ErrImpossible marks the errors that another try would meet again: a record that fits no child, and a disk that takes
// no more.
var ErrImpossible = errors.New("the split cannot be done")

type impossibleError struct{ error }

func (e impossibleError) Is(target error) bool { return target == ErrImpossible }
func (e impossibleError) Unwrap() error        { return e.error }

// impossible marks err, unless it is an I/O error: the node then stops for its disk, and the resize waits as after a crash.
func impossible(err error) error {
	switch {
	case err == nil, errors.Is(err, syscall.EIO):
		return err
	case vfs.IsDiskFull(err):
		err = fmt.Errorf("its disk is full: make room, or add nodes first: %w", err)
	}
	return impossibleError{err}
}

// checkRoom fails before the copies take the room that writes need.
func checkRoom(e *env.Env, bytes int64) error {
	if e.Disk == nil {
		return nil
	}
	if space := e.Disk.Space(); space.Known && space.Free < space.Low+bytes {
		return impossible(fmt.Errorf("its disk has %d MiB free, and needs %d MiB to go on with a second copy of its records: make room, or add nodes first",
			space.Free>>20, (space.Low+bytes)>>20+1))
	}
	return nil
}

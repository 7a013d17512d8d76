package slot

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Stage creates the file that a session fills for a slot. Records that come in key order bypass log and memtable;
// storage.FinishFill ends that. A restart deletes the file, unless the journal has its session as ready.
func (t *Table) Stage(svc *service.Service, p ring.Partition, session string) (storage.Store, error) {
	id := t.Identity(svc, p, "")
	name := svc.StagingFile(p, session)
	id.Session = session
	if t.Disk == nil {
		return t.Storage.Create(id, name)
	}
	return t.Disk.Fill(id, name)
}

// Copy is another replica's records on their way into a vnode that is catching up. They fill a staging file, while
// the vnode takes effects into its own. Install merges the vnode's few records into the copy's many, and makes the
// copy the vnode's file. A Copy is for one goroutine.
type Copy struct {
	v     *Vnode
	store storage.Store // nil before the first record, and once it is installed
}

// NewCopy returns an empty copy, which must be closed.
func (v *Vnode) NewCopy() *Copy { return &Copy{v: v} }

// Append adds records whose keys follow those that it has.
func (c *Copy) Append(writes []storage.Write) (err error) {
	v := c.v
	if err := v.env.TakesRecords(); err != nil {
		return err
	}
	if c.store == nil {
		if c.store, err = v.table.Stage(v.Service, v.ID.Partition, fmt.Sprintf("fill-%08x", rand.Uint32())); err != nil {
			return err
		}
	}
	return c.append(writes)
}

func (c *Copy) append(writes []storage.Write) error {
	done := make(chan error, 1)
	c.store.Append(writes, func(err error) { done <- err })
	return Unwritten(<-done)
}

// Close deletes the copy, unless it is installed.
func (c *Copy) Close() {
	if c.store == nil {
		return
	}
	if err := c.store.Drop(); err != nil { // the next start tries again
		c.v.env.Log.Warn("staging file not removed", "service", c.v.Service.Name, "partition", c.v.ID.Partition, "err", err)
	}
}

// Changes collects the keys that a vnode appends.
type Changes interface {
	Stop()
	Take() map[string]struct{}
}

// Install makes the copy the vnode's file, with all that the vnode had. A crash leaves one file or the other.
// It needs the vnode's changes from before the call on, and stops them.
func (c *Copy) Install(changes Changes) error {
	defer changes.Stop()
	if c.store == nil {
		return nil
	}
	v := c.v
	st, err := storage.FinishFill(c.store)
	if err != nil {
		return err
	}
	c.store = st
	v.env.Clock.ObserveTrusted(st.MaxTime())
	own, err := v.Store.Make()
	if err != nil {
		return err
	}
	if err := v.Store.Sync(); err != nil { // shows the scan what was appended before the changes began
		return err
	}
	if err := c.absorb(func(take visit) error { return own.Ascend(nil, take) }); err != nil {
		return v.Store.Notice(err)
	}
	v.table.Ownership.Lock()
	defer v.table.Ownership.Unlock()
	err = storage.ErrClosed
	v.Do(func(Turn) { err = c.replace(own, changes) })
	return err
}

// replace ends Install. own is the file that Install has read. Worker only; Ownership is held.
func (c *Copy) replace(own storage.Store, changes Changes) error {
	v := c.v
	if now, _ := v.Store.Inner(); now != own || !v.Gate().TakesCopy() {
		return errors.New("the slot has changed while it was copied")
	}
	changes.Stop() // or it would be told of every key of the copy
	if err := c.absorb(func(take visit) error { return v.Store.VisitKeys(changes.Take(), take) }); err != nil {
		return err
	}
	if err := v.observers.beforeInstall(c.store); err != nil {
		return err
	}
	v.undo.LoseAll(errFileReplaced)
	if err := storage.Replace(own, c.store); err != nil {
		return err
	}
	v.Store.Replace(c.store)
	c.store = nil
	v.MarkStale(Loss{Cause: RecordsChanged})
	return nil
}

// visit has the shape of Store.Ascend's callback.
type visit = func(key []byte, r vnodes.Record) bool

// absorbBytes is about the most that absorb appends at once.
const absorbBytes = 1 << 20

// absorb durably merges into the copy the vnode's records that each visits.
func (c *Copy) absorb(each func(visit) error) error {
	var writes []storage.Write
	var failed error
	size := 0
	err := each(func(key []byte, r vnodes.Record) bool {
		have, ok, err := c.store.Latest(key)
		if err == nil && ok {
			r, _, err = c.v.mergeRecord(key, have, r, false)
		}
		failed = err
		if err != nil || ok && service.SameRecord(&r, &have) {
			return err == nil
		}
		writes = append(writes, storage.Write{Key: bytes.Clone(key), Record: vnodes.Record{Stamp: r.Stamp, Flags: r.Flags, Value: bytes.Clone(r.Value)}})
		size += len(key) + len(r.Value) + storage.MinWriteSize
		if size >= absorbBytes {
			failed = c.append(writes)
			writes = nil
			size = 0
		}
		return failed == nil
	})
	if err := errors.Join(err, failed); err != nil || len(writes) == 0 {
		return err
	}
	return c.append(writes)
}

package slot

import (
	"bytes"
	"encoding/binary"
	"hash/fnv"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/maps"
	"github.com/ringcore/ringcore/vnodes/host/internal/overlay"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// commandTx is the txn of a command. It reads the store as of the last append, and collects the writes.
type commandTx struct {
	txn
	command  *running
	parent   *commandTx  // has the writes of the earlier parts; nil unless the command has parts: deferred calls, or those of a batch
	deferred *calls.Call // nil unless a timer, a message or a task's outcome runs in it
	run      *runTrace   // nil unless its handler has entered the trace of a run

	writes     []storage.Write
	replaced   []vnodes.Stamp // replaced[i] is the stamp that writes[i] replaces
	index      map[string]int // into writes, once there are many
	room       room
	usedActor  bool
	freedCalls int // see calls.Store.Freed
}

// beginPart empties t for the next part of parent's command. It keeps the memory for writes.
func (t *commandTx) beginPart(parent *commandTx) {
	writes, replaced := t.writes[:0], t.replaced[:0]
	*t = commandTx{}
	t.reader = parent.reader
	t.command = parent.command
	t.parent = parent
	t.room = parent.room
	t.writes = writes
	t.replaced = replaced
}

// commitPart adds the writes of a part that has succeeded to those of its command.
func (t *commandTx) commitPart() {
	for i, w := range t.writes {
		t.parent.keep(w, t.replaced[i])
	}
}

// user returns the Tx to pass to the user's vnode. It is called once for each handler.
func (t *commandTx) user(bucket string, key []byte) *vnodes.Tx {
	t.forgetMaps()
	tx := t.begin(t, bucket, key)
	t.handle.Call().Writer = visibleWriter{t}
	return tx
}

// whole returns a Tx of t's call that reads and writes hidden records too. Its errors do not fail the user's Tx.
func (t *commandTx) whole() *vnodes.Tx { return t.wholeIn(new(bridge.Tx[vnodes.Record])) }

// wholeIn is like whole, but uses tx instead of allocating.
func (t *commandTx) wholeIn(tx *bridge.Tx[vnodes.Record]) *vnodes.Tx {
	whole := t.showAll(tx)
	tx.Call().Writer = t
	return whole
}

// room says whether a command's writes need free space, and have it.
type room uint8

const (
	roomUnneeded room = iota // it has only deleted, or used the reserve
	roomGranted
	roomRefused
)

// claimRoom fails if this disk, or those of a leader's followers, are too full for new records.
func (t *commandTx) claimRoom() error {
	const doing = "the command wrote nothing"
	if t.room == roomGranted {
		return nil
	}
	err := t.v.env.Writable(doing)
	if err == nil && t.log != nil && t.log.NoRoom != "" {
		err = wire.Errorf(wire.DiskFull, "%s%s", doing, t.log.NoRoom)
	}
	t.room = roomGranted
	if err != nil {
		t.room = roomRefused
	}
	return err
}

func (t *commandTx) Record(key []byte) (vnodes.Record, bool, error) {
	r, ok, err := t.Held(key)
	if err == nil && !ok && t.partial() {
		err = ErrPartial
	}
	return r, ok, err
}

// Held looks at t's own writes, then at those of earlier parts, at the log, and at the store.
func (t *commandTx) Held(key []byte) (vnodes.Record, bool, error) {
	if w := t.written(key); w != nil {
		return w.Record, true, nil
	}
	return t.stored(key)
}

// Peek implements calls.Host.
func (t *commandTx) Peek(key []byte) (vnodes.Record, bool, error) {
	if w := t.written(key); w != nil {
		return w.Record, true, nil
	}
	if r, ok := t.unstored(key); ok {
		return r, true, nil
	}
	return t.v.Store.Latest(key)
}

// stored is Held without t's own writes.
func (t *commandTx) stored(key []byte) (vnodes.Record, bool, error) {
	if r, ok := t.unstored(key); ok {
		r.Value = bytes.Clone(r.Value)
		return r, true, nil
	}
	return t.v.Store.Latest(key)
}

// unstored finds a write that the store does not have yet: of an earlier part, or in the log. The record shares its memory.
func (t *commandTx) unstored(key []byte) (vnodes.Record, bool) {
	if t.parent != nil {
		if w := t.parent.written(key); w != nil {
			return w.Record, true
		}
	}
	return t.logged(key)
}

// written returns t's write under key, nil if there is none.
func (t *commandTx) written(key []byte) *storage.Write {
	const few = 32
	if len(t.writes) > few {
		return t.indexed(key)
	}
	for i := range t.writes {
		if bytes.Equal(t.writes[i].Key, key) {
			return &t.writes[i]
		}
	}
	return nil
}

// indexed is like written, but uses a map. It is for a command with many writes.
func (t *commandTx) indexed(key []byte) *storage.Write {
	if t.index == nil {
		t.index = map[string]int{}
	}
	for i := len(t.index); i < len(t.writes); i++ {
		t.index[string(t.writes[i].Key)] = i
	}
	if i, ok := t.index[string(key)]; ok {
		return &t.writes[i]
	}
	return nil
}

func (t *commandTx) Ascend(from []byte, fn visit) error {
	if t.parent == nil {
		t.command.v.awaitEarlierWrites() // it may be rebuilding its fields
		return t.ascend(from, fn)
	}
	var earlier overlay.Overlay // the earlier parts count as stored
	if _, err := earlier.Add(0, storage.AppendWrites(nil, t.parent.writes)); err != nil {
		return err
	}
	return earlier.Ascend(t.parent.Ascend, from, fn)
}

// Scan implements maps.Records. It visits the records that Held would find, tombstones and t's own writes included.
func (t *commandTx) Scan(prefix, from []byte, descending bool, fn visit) error {
	var earlier []storage.Write
	if t.parent != nil {
		earlier = t.parent.writes
	}
	stored := func(from []byte, fn visit) error {
		return t.scanStore(storage.ScanOptions{Descending: descending, Latest: true, PrefixLen: len(prefix)}, from, fn)
	}
	return t.allLogged().Scan(stored, overlay.Range{Prefix: prefix, From: from, Descending: descending}, fn, earlier, t.writes)
}

func (t *commandTx) Actor() (uint64, error) {
	id := t.v.Store.ID()
	if id == 0 {
		return 0, wire.Errorf(wire.Unavailable, "the partition's store cannot be opened")
	}
	t.usedActor = true
	return actor(t.v.env, id), nil
}

func (t *commandTx) NewStamp(have vnodes.Stamp) (vnodes.Stamp, error) { return t.command.stamp(have) }

func (t *commandTx) Write(key []byte, r vnodes.Record) error {
	// Checked now, before the write is sent to replicas that would refuse it too.
	if err := storage.CheckWrites([]storage.Write{{Key: key, Record: r}}); err != nil {
		return err
	}
	if !r.Deleted() && !t.handle.Call().Reserve && !calls.IsUpkeep(key, r.Value) && !maps.IsHeader(key) {
		if err := t.claimRoom(); err != nil {
			return err
		}
	}
	have, err := t.replaces(key)
	if err != nil {
		return err
	}
	if r.Stamp, err = t.command.stamp(have); err != nil {
		return err
	}
	t.keep(storage.Write{Key: key, Record: r}, have)
	return nil
}

// keep adds a write that replaces the stamp have. Only the last write of a key is kept.
func (t *commandTx) keep(w storage.Write, have vnodes.Stamp) {
	if before := t.written(w.Key); before != nil {
		before.Record = w.Record
		return
	}
	t.writes = append(t.writes, w)
	t.replaced = append(t.replaced, have)
}

// replaces is the stamp of the record that a write under key replaces, zero if there is none or it
// does not matter.
func (t *commandTx) replaces(key []byte) (vnodes.Stamp, error) {
	if w := t.written(key); w != nil {
		return w.Record.Stamp, nil
	}
	if t.log != nil {
		// The only replica reads anyway. It cannot be rebuilt, so it must refuse to overwrite a damaged
		// record, which would fail the flush.
		if c := t.v.Gate().Voting; c != nil && c.Voters() > 1 && t.log.Newest <= t.log.Time && t.v.Store.HoldsNothingAfter(t.log.Time) {
			return vnodes.Stamp{}, nil
		}
		if r, ok := t.log.Find(key); ok {
			return r.Stamp, nil
		}
	}
	return t.v.Store.LatestStamp(key)
}

// actor is Tx.Actor for the store id. It changes with each life of the clock, because times
// may repeat in the next life. It is never 0.
func actor(e *env.Env, id uint64) uint64 {
	if e.Config.Actor != nil {
		id = e.Config.Actor(id)
	}
	life := e.Journal.Life()
	if life == 0 {
		return id
	}
	h := fnv.New64a()
	_ = binary.Write(h, binary.BigEndian, [2]uint64{id, life}) // a hash takes everything
	return max(h.Sum64(), 1)
}

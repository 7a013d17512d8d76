package slot

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"hash/fnv"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/internal/services/unknownfields"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/maps"
	"github.com/ringcore/ringcore/vnodes/host/internal/overlay"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/querysync"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// txn is the host's side of a vnodes.Tx: it reads the store and collects a command's
// writes. Its exported methods implement bridge.Host.
type txn struct {
	handle    bridge.Tx[vnodes.Record]
	v         *Vnode
	command   *running        // nil in a query or coverage call
	query     *pooledQuery    // nil unless it reads a snapshot
	stopped   *querysync.Stop // nil except in a query whose handler may be slow
	stop      func() error    // in a coverage call: reports that the caller has gone
	writes    []storage.Write
	replaced  []vnodes.Stamp   // replaced[i] is the stamp that writes[i] replaces
	index     map[string]int   // into writes, once there are many
	seen      *[]storage.Write // if not nil, collects the records read by key
	log       *overlay.View    // nil unless the call is exact
	current   bool             // in a coverage call: the records hold all that was committed
	latest    bool             // in a call on the worker that is no command: it reads what is not durable yet
	noWait    bool             // in a query: a read that needs the disk fails it
	ranged    bool             // it has tried to read a range without a log; see beginRange
	room      room             // in a command
	usedActor bool
	batched   bool // it is a call of a batch; see batch.go

	purpose      purpose
	stateChecked bool // the state under the call's key is of no other bucket

	handler  handler
	deferred *calls.Call // nil unless it is a deferred command
	trace    *wire.Trace // the span that it runs in; nil unless it is traced
	run      *runTrace   // nil unless its handler has entered the trace of a run

	freedCalls int // see calls.Store.Freed
}

// isPart reports whether t is one of several calls in its command: a deferred one, or one of a batch.
func (t *txn) isPart() bool { return t.deferred != nil || t.batched }

// parent returns the txn of the command that t is a part of. It has the writes of the earlier parts.
func (t *txn) parent() *txn { return &t.command.tx }

// room says whether a command's writes need free space, and have it.
type room uint8

const (
	roomUnneeded room = iota // it has only deleted, or used the reserve
	roomGranted
	roomRefused
)

// claimRoom fails if this disk, or those of a leader's followers, are too full for new records.
func (t *txn) claimRoom() error {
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

// ErrPartial answers a read of a key that a fallback lacks.
var ErrPartial = wire.Errorf(wire.Unavailable, "the owner is down and its fallback does not hold this key")

// user returns the Tx to pass to the user's vnode. It is called once for each command or query.
func (t *txn) user(bucket string, key []byte) *vnodes.Tx {
	t.forgetMaps()
	t.purpose = serving
	t.stateChecked = false
	*t.handle.Call() = bridge.Call[vnodes.Record]{
		Host: visible{t}, Service: t.v.Service.Name, Partition: t.v.ID.Partition, Writable: t.command != nil, Bucket: bucket, Key: key,
		Memo: bridge.Memo{Stateful: t.v.Service.Stateful},
	}
	return (*vnodes.Tx)(&t.handle)
}

// err is the first failure of the user's Tx.
func (t *txn) err() error {
	if t.abandoned() {
		return t.handler.failure
	}
	return t.handle.Call().Err
}

// needsDisk reports whether a query was interrupted because of noWait.
func (t *txn) needsDisk() bool { return errors.Is(t.err(), storage.ErrWouldBlock) }

// partial reports whether a key that is missing here may exist on the owner. Coverage
// calls ask a fallback only for what it holds.
func (t *txn) partial() bool { return t.v.ID.Fallback != "" && t.stop == nil }

func (t *txn) Record(key []byte) (vnodes.Record, bool, error) {
	r, ok, err := t.Held(key)
	switch {
	case err != nil:
	case !ok && t.partial():
		err = ErrPartial
	case ok && t.seen != nil:
		*t.seen = append(*t.seen, storage.Write{Key: bytes.Clone(key), Record: r})
	}
	return r, ok, err
}

// Held looks at t's own writes, then at the log, then at the store: as of the last append in a
// command, as of the last sync in a query.
func (t *txn) Held(key []byte) (vnodes.Record, bool, error) {
	if w := t.written(key); w != nil {
		return w.Record, true, nil
	}
	r, found, err := t.stored(key)
	if stopped := t.stopped.Err(); stopped != nil {
		return vnodes.Record{}, false, stopped
	}
	return r, found, err
}

// Peek implements calls.Host.
func (t *txn) Peek(key []byte) (vnodes.Record, bool, error) {
	if t.command == nil {
		return t.Record(key)
	}
	if w := t.written(key); w != nil {
		return w.Record, true, nil
	}
	if r, ok := t.unstored(key); ok {
		return r, true, nil
	}
	return t.v.Store.Latest(key)
}

// unstored finds a write that the store does not have yet: of an earlier command of t's batch, or in the log. The record
// shares its memory.
func (t *txn) unstored(key []byte) (vnodes.Record, bool) {
	if t.isPart() {
		if w := t.parent().written(key); w != nil {
			return w.Record, true
		}
	}
	view := t.log
	if view == nil {
		return vnodes.Record{}, false
	}
	view.Reads++
	if _, ok := view.Uncommitted.Find(key); ok {
		view.Unsure = true
	}
	return view.Find(key)
}

// stored is Held without t's own writes.
func (t *txn) stored(key []byte) (vnodes.Record, bool, error) {
	if r, ok := t.unstored(key); ok {
		r.Value = bytes.Clone(r.Value)
		return r, true, nil
	}
	if t.command != nil || t.latest {
		return t.v.Store.Latest(key)
	}
	if t.query != nil {
		return t.query.get(key)
	}
	if t.noWait {
		return t.v.Store.TryGet(key)
	}
	return t.v.Store.Get(key)
}

// written returns t's write under key, nil if there is none.
func (t *txn) written(key []byte) *storage.Write {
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

// indexed is written for a command with many writes.
func (t *txn) indexed(key []byte) *storage.Write {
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

// stopEvery is how many records a coverage call reads between checks that its caller
// is still there. A call that emits nothing would not notice otherwise.
const stopEvery = 256

func (t *txn) Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	if t.stopped == nil {
		return t.ascend(from, fn)
	}
	return t.stopped.Scan(func(fn visit) error { return t.ascend(from, fn) }, fn)
}

func (t *txn) ascend(from []byte, fn visit) error {
	if t.isPart() { // the commands before it in the batch count as stored
		var before overlay.Overlay
		if _, err := before.Add(0, storage.AppendWrites(nil, t.parent().writes)); err != nil {
			return err
		}
		return before.Ascend(t.parent().Ascend, from, fn)
	}
	if t.command != nil {
		t.v.awaitEarlierWrites() // it may be rebuilding its fields
	}
	if view := t.log; view != nil {
		view.Reads += 2
		view.Unsure = len(view.Uncommitted) > 0
		if t.query != nil {
			return view.Ascend(t.query.ascend, from, fn)
		}
		if view.Stale {
			return view.Ascend(t.v.Store.Ascend, from, fn)
		}
		return view.Ascend(t.v.Store.AscendFew, from, fn) // the log makes it a snapshot
	}
	if t.query != nil {
		return t.query.ascend(from, fn)
	}
	if t.stop == nil {
		return t.v.Store.Ascend(from, fn)
	}
	var stopped error
	seen := 0
	err := t.v.Store.Ascend(from, func(key []byte, r vnodes.Record) bool {
		seen++
		if seen%stopEvery == 0 {
			stopped = t.stop()
		}
		return stopped == nil && fn(key, r)
	})
	return cmp.Or(stopped, err)
}

func (t *txn) Capability(name string) int {
	if t.v.env.Config.Capability == nil {
		return 0
	}
	return t.v.env.Config.Capability(name)
}

func (t *txn) DropsUnknownFields() bool {
	setting := t.v.env.Config.UnknownFields
	return setting != nil && setting(t.v.Service.Name) == unknownfields.Warn
}

func (t *txn) Settled() uint64 {
	if t.partial() || t.v.env.Moving(t.v.ID.Partition) {
		return 0
	}
	_, reap := t.v.env.Config.ByService.Of(t.v.Service.Name, t.v.ID.Partition)
	return reap
}

func (t *txn) Exact() bool {
	if t.log != nil {
		return !t.log.Stale
	}
	return t.current || t.v.sole()
}

func (t *txn) Now() time.Time { return t.readTime().Time }

// readTime returns the time of the call, which is not before that of the log's last entry.
func (t *txn) readTime() clustertime.Reading {
	now := t.v.env.ReadTime()
	if t.log == nil {
		return now
	}
	if t.log.Mark.Time > clock.Time(now.Stamps()) {
		t.v.env.Accept(t.log.Mark.Time) // far ahead, it is from a wrong clock, and gives the stamps a lead
		now = t.v.env.ReadTime()
	}
	stamps := clock.Time(now.Stamps())
	if t.log.Mark.Time > stamps {
		now.Time = now.TimeOf(clock.Instant(t.log.Mark.Time))
	} else {
		t.log.Time = max(t.log.Time, stamps)
	}
	return now
}

// timeOfRecords is readTime, but stands still in a snapshot. A slow query would otherwise see an entry expire that a
// command has renewed meanwhile.
func (t *txn) timeOfRecords() clustertime.Reading {
	if t.query != nil {
		return t.query.time
	}
	return t.readTime()
}

func (t *txn) Passed(at time.Time) bool {
	at = t.v.env.Translate(at)
	now := t.timeOfRecords()
	if now.Time.Before(at) {
		return false
	}
	if t.log != nil && clock.Time(now.StampsAt(at)) > t.log.Mark.Time {
		t.log.Expired = clock.Time(now.Stamps())
	}
	return true
}

func (t *txn) Actor() (uint64, error) {
	id := t.v.Store.ID()
	if id == 0 {
		return 0, wire.Errorf(wire.Unavailable, "the partition's store cannot be opened")
	}
	t.usedActor = true
	return actor(t.v.env, id), nil
}

func (t *txn) NewStamp(have vnodes.Stamp) (vnodes.Stamp, error) { return t.command.stamp(have) }

func (t *txn) Write(key []byte, r vnodes.Record) error {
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
func (t *txn) keep(w storage.Write, have vnodes.Stamp) {
	if before := t.written(w.Key); before != nil {
		before.Record = w.Record
		return
	}
	t.writes = append(t.writes, w)
	t.replaced = append(t.replaced, have)
}

// replaces is the stamp of the record that a write under key replaces, zero if there is none or it
// does not matter.
func (t *txn) replaces(key []byte) (vnodes.Stamp, error) {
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

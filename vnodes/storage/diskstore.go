package storage

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// diskStore is a Store of a Disk. Reads search from newest to oldest:
//
//	active memtable → immutable memtable, while it is being flushed → cache → file
//
// Get and Ascend see a record in a memtable only once its log entry is durable.
type diskStore struct {
	// Fields used by every read and write come first, to share cache lines.
	disk      *Disk
	mu        sync.RWMutex // taken before the log's lock; never held over I/O
	active    *table
	immutable *table
	closed    bool
	loaded    bool         // id and state are known
	failed    error        // why writes are refused
	pending   atomic.Int64 // size of active, for nextFlush
	since     atomic.Int64 // when active got its first record, in ns; 0 if it is empty
	maxTime   uint64       // newest stamp time appended
	writtenAt int64        // Disk.ticks when the valve was last told of a write
	mirror    Mirror       // nil unless the store is Mirrored; set under flushMu and mu, before any append
	cached    uint64       // the version of its records in the disk's cache
	state     fileState
	expiries  expiries // set before loaded

	id         Identity
	name       string
	open       bool // held by a caller of Open or Create; guarded by Disk.mu
	use        fileUse
	flushed    time.Time // when a memtable last was
	growth     growth    // by that flush
	postponed  []func()  // see PostponeLatest
	generation uint64    // rises when a memtable is rotated or flushed; scans and digests then retry, and reads are not cached

	tombstonesScanned atomic.Int64 // since the file's last rewrite

	file storeFile
	copy *fileCopy // nil unless the store is Mirrored

	flushMu      system.LongLock // held for a whole flush
	installMu    sync.RWMutex    // held while file and memtables change together; read-locked to compute a digest
	flushWaiters atomic.Int32    // if positive, the flush is not throttled
	dropping     atomic.Bool     // aborts a running rewrite
	notBefore    atomic.Int64    // when the next flush may be tried, in ns
}

func (s *diskStore) Append(writes []Write, done func(error)) {
	if err := s.tryAppend(writes, done); err != nil {
		s.disk.log.After(err, done)
	}
}

func (s *diskStore) tryAppend(writes []Write, done func(error)) error {
	buf := payloads.Get().(*[]byte)
	defer payloads.Put(buf)
	payload, err := s.prepare(writes, buf)
	if err != nil {
		return err
	}
	if len(writes) == 0 {
		s.disk.log.After(nil, done)
		return nil
	}
	for sum := wal.Checksum(payload); err == nil; err = s.disk.log.AwaitSegment(len(payload)) {
		if err = s.enter(writes, payload, sum, done); err != wal.ErrNoSegment { //nolint:errorlint // it is never wrapped
			break
		}
	}
	return err
}

// payloads are the encoding buffers of all stores. One for each would keep the size of its largest write.
var payloads = sync.Pool{New: func() any { return new([]byte) }}

// keptBuffer is the largest of them that is reused.
const keptBuffer = 8 << 20

// prepare waits for memtable memory and encodes writes for the log, in buf.
func (s *diskStore) prepare(writes []Write, buf *[]byte) ([]byte, error) {
	if err := CheckWrites(writes); err != nil {
		return nil, err
	}
	if len(writes) == 0 {
		return nil, s.usable()
	}
	if s.mirror == nil {
		if err := s.disk.awaitMemory(); err != nil {
			return nil, err
		}
		s.disk.blocks.Prefault(len(writes), func(i int) int { return len(writes[i].Key) + len(writes[i].Record.Value) })
	}
	payload := AppendWrites((*buf)[:0], writes)
	if cap(payload) <= keptBuffer {
		*buf = payload
	}
	if int64(len(payload)) > wal.MaxPayload {
		return nil, wire.Errorf(wire.TooLarge, "one command writes %d bytes, which is too much for the commit log: split it", len(payload))
	}
	return payload, nil
}

// enter appends writes to the log and puts them into the active memtable, in one step.
func (s *diskStore) enter(writes []Write, payload []byte, sum uint32, done func(error)) error {
	found := s.expiries.find(make([]expiring, 0, 4), writes)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.usableLocked(); err != nil {
		return err
	}
	at, err := s.disk.log.Append(s.state.file, payload, sum, done)
	if err != nil {
		return err
	}
	if !s.disk.appended.Load() {
		s.disk.appended.Store(true)
	}
	s.expiries.note(found, writes)
	if s.mirror != nil {
		s.active.Cover(at)
		writes = nil
	}
	s.insert(writes, at)
	return nil
}

// insert puts the writes of a log entry into the active memtable. The caller holds mu.
func (s *diskStore) insert(writes []Write, at wal.Position) {
	before := s.active.Bytes()
	s.active.setAll(writes, at, s.disk.log.Durable())
	for i := range writes {
		s.maxTime = max(s.maxTime, writes[i].Record.Stamp.Time)
	}
	s.grown(before)
}

// grown accounts for the active memtable's growth from before bytes. The caller holds mu.
func (s *diskStore) grown(before int64) {
	if s.since.Load() == 0 {
		s.since.Store(time.Now().UnixNano())
		s.disk.watched.add(s)
	}
	if now := s.disk.ticks.Load(); now != s.writtenAt && s.mirror == nil {
		s.writtenAt = now
		s.disk.valve.Written()
	}
	s.pending.Store(s.active.Bytes())
	s.disk.grown(s, s.active.Bytes()-before)
}

// usable returns an error if the store is closed or has failed.
func (s *diskStore) usable() error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.usableLocked()
}

func (s *diskStore) usableLocked() error {
	if s.closed {
		return ErrClosed
	}
	return s.failed
}

func (s *diskStore) ID() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.state.file
}

func (s *diskStore) MaxTime() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.maxTime
}

func (s *diskStore) Sync() error {
	if err := s.usable(); err != nil {
		return err
	}
	return s.disk.log.Sync()
}

// Close flushes the store. If that fails, the records stay in the log for the next start.
func (s *diskStore) Close() error {
	if err := s.markClosed(); err != nil {
		return err
	}
	err := s.disk.log.Sync()
	if err == nil {
		s.flushWaiters.Add(1)
		err = s.flush()
		s.flushWaiters.Add(-1)
	}
	return errors.Join(err, s.file.close(s), s.disk.release(s))
}

// markClosed makes further appends fail.
func (s *diskStore) markClosed() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return ErrClosed
	}
	s.closed = true
	return nil
}

// Drop deletes the file. Replay ignores log entries without a file.
func (s *diskStore) Drop() error {
	if err := s.markClosed(); err != nil {
		return err
	}
	// Run pending callbacks. A failure no longer matters.
	_ = s.disk.log.Sync()
	return s.discard()
}

// discard deletes the file of a closed store.
func (s *diskStore) discard() error {
	s.dropping.Store(true)
	s.lockFlush()
	defer s.flushMu.Unlock()
	path := s.path()
	err := s.disk.reclaimer.Delete(path, func() error { return errors.Join(s.file.close(s), s.disk.removeFile(s.name)) })
	if err != nil {
		return s.nameError("remove", err)
	}
	s.disk.freed(s.freeMemtables())
	s.disk.forget(s)
	return nil
}

// freeMemtables frees both memtables and returns the bytes to deduct from the disk's total.
func (s *diskStore) freeMemtables() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	freed := s.memoryLocked()
	if s.immutable != nil {
		s.immutable.free()
	}
	s.active.free()
	s.immutable = nil
	s.generation++ // stops a running digest
	s.pending.Store(0)
	s.since.Store(0)
	return freed
}

// memoryLocked is the store's part of Disk.memtableBytes. A failed store counts as 0: it is never
// flushed and must not stall the others. The caller holds mu.
func (s *diskStore) memoryLocked() int64 {
	if s.failed != nil {
		return 0
	}
	n := s.active.Bytes()
	if s.immutable != nil {
		n += s.immutable.Bytes()
	}
	return n
}

// hasFailed reports whether the store has failed permanently.
func (s *diskStore) hasFailed() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.failed != nil
}

// lockFlush locks flushMu. A running flush is unthrottled meanwhile.
func (s *diskStore) lockFlush() {
	s.flushWaiters.Add(1)
	defer s.flushWaiters.Add(-1)
	s.flushMu.Lock()
}

// oldestUnflushed is the position of the oldest entry that is not in the file; false if all are.
func (s *diskStore) oldestUnflushed() (wal.Position, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	switch {
	case s.immutable != nil:
		return s.immutable.First(), true
	case s.active.First() != 0:
		return s.active.First(), true
	}
	return 0, false
}

// path is the current path of the file.
func (s *diskStore) path() string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.disk.path(s.name)
}

// nameError says which store err is about.
func (s *diskStore) nameError(doing string, err error) error {
	if err == nil || err == ErrClosed || err == ErrWouldBlock { //nolint:errorlint // these alone need no name
		return err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return fmt.Errorf("%s %s: %w", doing, s.name, err)
}

// Mirrored writes to a store whose owner keeps the changed records in memory anyway, and overwrites
// most of them before a flush. Writes go only to the log, and a flush asks the owner for the result.
// Reads of the store do not see them until then. Such a store is small, so a copy of its file stays in memory,
// and damage of the file loses nothing.
type Mirrored struct{ s *diskStore }

// Mirror calls take with the current record of each key that was written since its last call, and
// allows no Append until take returns.
type Mirror func(take func([]Write))

// NewMirrored takes over the writes to st, a store of a Disk.
func NewMirrored(st Store, mirror Mirror) Mirrored {
	s := st.(*diskStore)
	s.lockFlush()
	defer s.flushMu.Unlock()
	s.mu.Lock()
	s.mirror = mirror
	s.mu.Unlock()
	if c := new(fileCopy); s.view(c.read) == nil { // otherwise a flush meets the damage, and reports it
		s.copy = c
	}
	return Mirrored{s}
}

// fileCopy is the content of a file, which a rewrite uses in its place. diskStore.flushMu guards it.
type fileCopy struct {
	tree         Tree
	keys, stored [][]byte
}

func (c *fileCopy) read(r *bolt.Reader) error {
	if err := readTree(r, &c.tree); err != nil {
		return err
	}
	return r.Walk(nil, c.add)
}

func (c *fileCopy) add(key, stored []byte) bool {
	c.keys = append(c.keys, bytes.Clone(key))
	c.stored = append(c.stored, bytes.Clone(stored))
	return true
}

func (c *fileCopy) walk(_ []byte, fn func(key, stored []byte) bool) error {
	for i, key := range c.keys {
		if !fn(key, c.stored[i]) {
			break
		}
	}
	return nil
}

// restoreFile has a damaged file rewritten, if there is a copy of it.
func (s *diskStore) restoreFile() {
	s.lockFlush()
	defer s.flushMu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.use.damaged = s.copy != nil
	s.disk.watched.add(s)
}

// Append is Store.Append for a caller whose next writes must not follow a gap: it returns a failure
// instead of passing it to done, unless the whole log has failed. writes may change when it returns.
func (m Mirrored) Append(writes []Write, done func(error)) error { return m.s.tryAppend(writes, done) }

// rotateMirrored fills the active memtable from the mirror, and rotates it. The caller holds flushMu.
func (s *diskStore) rotateMirrored() (w *flushJob, err error) {
	s.mirror(func(writes []Write) {
		s.mu.Lock()
		if s.active.First() != 0 && s.failed == nil { // else they come from appends that failed
			s.insert(writes, s.active.Last())
		}
		s.mu.Unlock()
		w, err = s.rotate()
	})
	return w, err
}

package storage

import (
	"bytes"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// rewrite writes a new file with the records of the old one and those of w, and
// puts it in its place.
func (s *diskStore) rewrite(w *flushJob) error {
	if err := s.file.pin(s); err != nil && s.copy == nil {
		return err
	}
	defer s.file.unpin()
	path, err := system.Target(s.path())
	if err != nil {
		return err
	}
	part := path + tempSuffix
	state, err := s.copyTo(part, w)
	var f *bolt.File
	if err == nil {
		f, err = bolt.OpenUnchecked(part)
	}
	if err != nil {
		_ = s.disk.fsys.Remove(part) // if this fails, the next start removes it
		if vfs.IsExhausted(err) {
			err = &vfs.NotCreatedError{Err: err} // makes a failed sync retryable too
		}
		return err
	}
	return s.disk.reclaimer.Delete(path, func() error { return s.replaceFile(path, f, w, &state) })
}

// replaceFile renames f, the result of w, to path and closes the file that was there.
func (s *diskStore) replaceFile(path string, f *bolt.File, w *flushJob, state *fileState) error {
	s.installMu.Lock()
	if err := vfs.RenameDurably(s.disk.fsys, path+tempSuffix, path); err != nil {
		s.installMu.Unlock()
		// Either file may have the name now. Not wrapping err makes the failure permanent.
		return errors.Join(fmt.Errorf("put the new file in place: %v", err), f.Close()) //nolint:errorlint // must not be wrapped
	}
	old, err := s.file.replace(s, f)
	size := fileSize(path)
	s.copy = w.copy
	s.install(w, state, fileUse{size: size, rewritten: size, since: time.Now(), watermark: w.watermark})
	s.tombstonesScanned.Store(0)
	s.installMu.Unlock()
	if old != nil {
		err = errors.Join(err, old.Close())
	}
	return err
}

// copyTo writes the new file to path.
func (s *diskStore) copyTo(path string, w *flushJob) (state fileState, err error) {
	out, err := s.disk.fsys.Create(path, 0)
	if err != nil {
		return state, err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	c := merger{w: bolt.NewWriter(out, bolt.Records), job: w, order: w.order, state: w.state, dropping: &s.dropping}
	c.w.Pace = func(n int) {
		c.y.After(n)
		s.throttle(n)
	}
	if s.copy == nil {
		err = s.view(c.file)
	} else {
		c.tree = s.copy.tree
		w.copy = new(fileCopy)
		err = c.records(s.copy.walk)
		w.copy.tree = c.tree
	}
	if err != nil {
		return state, err
	}
	return c.state, c.w.Finish(metaValues(s.id, &c.state, &c.tree))
}

// merger merges the records of a file with those of a memtable.
type merger struct {
	w     *bolt.Writer
	job   *flushJob
	order []uint32  // the memtable's remaining keys
	state fileState // of the new file
	tree  Tree      // of the new file
	err   error
	y     yielder

	dropping *atomic.Bool // the store is being dropped
}

func (c *merger) file(r *bolt.Reader) error {
	if err := readTree(r, &c.tree); err != nil {
		return err
	}
	return c.records(r.Walk)
}

func (c *merger) records(walk func(from []byte, fn func(key, stored []byte) bool) error) error {
	if err := walk(nil, c.fromFile); err != nil {
		return err
	}
	for c.err == nil && len(c.order) > 0 {
		c.fromMemtable(nil, nil)
	}
	return errors.Join(c.err, c.w.Err())
}

// fromFile takes a record of the old file; false if the copy has failed.
func (c *merger) fromFile(key, stored []byte) bool {
	c.y.yield(len(stored))
	if c.dropping.Load() {
		c.err = ErrClosed
		return false
	}
	for len(c.order) > 0 {
		n := bytes.Compare(c.job.t.Key(c.order[0]), key)
		if n < 0 {
			c.fromMemtable(nil, nil)
			continue
		}
		if n == 0 {
			c.fromMemtable(key, stored)
			return c.err == nil && c.w.Err() == nil
		}
		break
	}
	r, err := record.Parse(key, stored)
	c.err = err
	if err != nil {
		return false
	}
	if c.collects(&r) {
		c.count().remove(key, recordDigest(key, &r))
		return true
	}
	c.put(key, stored)
	return c.w.Err() == nil
}

// fromMemtable takes the memtable's next record. If key is not nil, it replaces old.
func (c *merger) fromMemtable(key, old []byte) {
	v := c.job.t.Newest(c.order[0])
	c.order = c.order[1:]
	if key != nil {
		d, err := verifiedDigest(key, old)
		c.err = err
		if err != nil {
			return
		}
		c.count().remove(key, d)
	} else {
		key = v.Key
	}
	if r := record.Unverified(v.Stored); !c.collects(&r) {
		c.count().add(key, digestOf(key, v.Stored))
		c.put(key, v.Stored)
	}
	c.y.yield(len(v.Stored))
}

func (c *merger) put(key, stored []byte) {
	c.w.Put(key, stored)
	if c.job.copy != nil {
		c.job.copy.add(key, stored)
	}
}

func (c *merger) count() tally { return tally{&c.state.digest, &c.tree} }

// collects reports whether r is a tombstone below the watermark, and notes that in the job.
func (c *merger) collects(r *vnodes.Record) bool {
	collect := r.Deleted() && r.Stamp.Time < c.job.watermark
	c.job.collected = c.job.collected || collect
	return collect
}

// flushRate limits a background rewrite, in bytes per second, to keep the log's syncs fast.
const flushRate = 64 << 20

// throttle sleeps for n bytes at flushRate, unless the flush is hurried.
func (s *diskStore) throttle(n int) {
	s.disk.yieldToLog()
	if !s.hurried() {
		system.Sleep(s.disk.ctx, time.Second*time.Duration(n)/flushRate)
	}
}

// yieldToLog waits while the log's next segment is late. That is written in short steps, each of which would queue
// behind the flushes, and all writers stop if it is not ready in time.
func (d *Disk) yieldToLog() {
	const recheck = 2 * time.Millisecond
	for d.log.SegmentLate() {
		if !system.Sleep(d.ctx, recheck) {
			return
		}
	}
}

// hurried reports whether the store's flush is awaited or urgent.
func (s *diskStore) hurried() bool { return s.flushWaiters.Load() > 0 || s.disk.urgent() }

// yielder keeps a flush or the scrub from delaying requests.
type yielder struct{ system.Yielder }

// yield accounts for a record of n bytes. Handling it costs about as much as 256 more.
func (y *yielder) yield(n int) { y.After(n + 256) }

// Limits of one transaction, which holds every page that it touches in memory. Its commit writes them all
// at once, and the log's syncs wait behind that. So a flush that can take its time makes short ones.
const (
	updateRecords, updateBytes = 8192, 32 << 20
	gentleShare                = 64
)

// update writes the records in place, in several transactions. Only the last advances the covered
// log position, so after a crash all records are replayed, which is idempotent.
func (s *diskStore) update(w *flushJob) error {
	s.installMu.Lock()
	defer s.installMu.Unlock()
	return s.file.use(s, func(f *bolt.File) error {
		state := s.state // only flushes change it
		for rest := w.order; len(rest) > 0; {
			next := state
			began := time.Now()
			hurried := s.hurried()
			part := w.nextTransaction(rest, hurried)
			rest = rest[len(part):]
			if len(rest) == 0 {
				// Only the last transaction moves covered. After a crash before it, the log replays the whole memtable.
				next.maxTime = w.state.maxTime
				next.covered = w.state.covered
			}
			if err := w.commit(f, part, hurried, &next); err != nil {
				s.installPartial(w, &state)
				return err
			}
			state = next
			if len(rest) > 0 && !s.hurried() {
				system.Sleep(s.disk.ctx, min(time.Since(began), longestRest))
			}
		}
		use := s.use // only flushes change it
		use.size = fileSize(s.path())
		s.install(w, &state, use)
		return nil
	})
}

// longestRest bounds the pause after a transaction, during which nobody can hurry the flush.
const longestRest = 20 * time.Millisecond

// nextTransaction returns the first of the key numbers: as many as one transaction takes.
func (w *flushJob) nextTransaction(numbers []uint32, hurried bool) []uint32 {
	records, size := updateRecords, updateBytes
	if !hurried {
		records /= gentleShare
		size /= gentleShare
	}
	n := 0
	for ; n < min(len(numbers), records) && size > 0; n++ {
		size -= len(w.t.Newest(numbers[n]).Stored)
	}
	return numbers[:n]
}

// commit runs put in a transaction.
func (w *flushJob) commit(f *bolt.File, numbers []uint32, hurried bool, state *fileState) error {
	keys := make([][]byte, len(numbers))
	for i, number := range numbers {
		keys[i] = w.t.Key(number)
	}
	return f.UpdateRecords(keys, hurried, func(tx *bolt.Tx) error { return w.put(tx, numbers, state) })
}

// put writes some records and updates state and the hash tree.
func (w *flushJob) put(tx *bolt.Tx, numbers []uint32, state *fileState) error {
	var tree Tree
	if err := readTree(tx, &tree); err != nil {
		return err
	}
	count := tally{&state.digest, &tree}
	var y yielder
	for _, number := range numbers {
		v := w.t.Newest(number)
		old, err := tx.Swap(v.Key, v.Stored)
		if err != nil {
			return err
		}
		if err := count.replace(v.Key, old, v.Stored); err != nil {
			return err
		}
		y.yield(len(v.Stored))
	}
	return errors.Join(tx.SetValue(bolt.Meta, bolt.StateKey, state.encode()), tx.SetValue(bolt.Meta, bolt.TreeKey, tree.Append(nil)))
}

// installPartial publishes the state after an incomplete update. The memtable's delta was
// relative to the old file and is discarded. The caller holds installMu.
func (s *diskStore) installPartial(w *flushJob, state *fileState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state.digest != state.digest {
		s.state = *state
		s.generation++
		w.t.uncount()
	}
}

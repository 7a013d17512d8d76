package storage

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// rewrite writes a new file with the records of the old one and those of w, and
// puts it in its place.
func (s *diskStore) rewrite(w *flushJob) error {
	if err := s.file.pin(s); err != nil {
		return err
	}
	defer s.file.unpin()
	path := s.path()
	part := path + tempSuffix
	state, err := s.copyTo(part, w)
	var f *boltFile
	if err == nil {
		f, err = mapBolt(part, false)
	}
	if err != nil {
		_ = s.disk.fsys.Remove(part) // if that does not succeed the next start does it
		if vfs.IsExhausted(err) {
			err = &vfs.NotCreatedError{Err: err} // also of a sync
		}
		return err
	}
	s.installMu.Lock()
	if err := vfs.RenameDurably(s.disk.fsys, part, path); err != nil {
		s.installMu.Unlock()
		// Which of the two files has the name is not known: nothing more is tried.
		return errors.Join(fmt.Errorf("put the new file in place: %v", err), f.close()) //nolint:errorlint // see above
	}
	old, err := s.file.replace(s, f)
	size := fileSize(path)
	s.install(w, &state, fileUse{size: size, rewritten: size, watermark: w.watermark})
	s.installMu.Unlock()
	if old != nil {
		err = errors.Join(err, old.close())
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
	c := merger{w: newBoltWriter(out, defaultPageSize()), job: w, order: w.order, state: w.state, dropping: &s.dropping}
	c.w.pace = s.throttle
	if err := s.view(c.records); err != nil {
		return state, err
	}
	if err := c.w.finishStore(s.id, &c.state, &c.tree); err != nil {
		return state, err
	}
	return c.state, nil
}

// merger merges the records of a file with those of a table.
type merger struct {
	w     *boltWriter
	job   *flushJob
	order []uint32  // what of the table is to come
	state fileState // of the new file
	tree  Tree      // of the new file
	err   error
	y     yielder

	dropping *atomic.Bool // the store is being dropped
}

func (c *merger) records(r *boltReader) error {
	if err := readTree(r.tx, &c.tree); err != nil {
		return err
	}
	c.w.begin(recordsBucket)
	if err := r.pages.walk(nil, c.fromFile); err != nil {
		return err
	}
	for c.err == nil && len(c.order) > 0 {
		c.fromMemtable(nil, nil)
	}
	return errors.Join(c.err, c.w.err)
}

// fromFile takes a record of the old file; false if the copy has failed.
func (c *merger) fromFile(key, stored []byte) bool {
	if c.y.yield(len(stored)); c.dropping.Load() {
		c.err = ErrClosed
		return false
	}
	for len(c.order) > 0 {
		n := bytes.Compare(c.job.t.key(c.order[0]), key)
		if n < 0 {
			c.fromMemtable(nil, nil)
			continue
		}
		if n == 0 {
			c.fromMemtable(key, stored)
			return c.err == nil && c.w.err == nil
		}
		break
	}
	r, err := parseRecord(key, stored)
	if c.err = err; err != nil {
		return false
	}
	if c.collects(&r) {
		c.count().remove(key, recordDigest(key, &r))
		return true
	}
	c.w.put(key, stored)
	return c.w.err == nil
}

// fromMemtable takes the next record of the table, in place of what is stored under its
// key in the old file if that is given.
func (c *merger) fromMemtable(key, old []byte) {
	v := c.job.t.newest(c.order[0])
	c.order = c.order[1:]
	if key != nil {
		r, err := parseRecord(key, old)
		if c.err = err; err != nil {
			return
		}
		c.count().remove(key, recordDigest(key, &r))
	} else {
		key = v.key
	}
	if r := recordOf(v.stored); !c.collects(&r) {
		c.count().add(key, digestOf(key, v.stored))
		c.w.put(key, v.stored)
	}
	c.y.yield(len(v.stored))
}

func (c *merger) count() tally { return tally{&c.state.digest, &c.tree} }

// collects reports whether r is a tombstone that is not needed any more, and notes it.
func (c *merger) collects(r *vnodes.Record) bool {
	reaps := r.Deleted() && r.Stamp.Time < c.job.watermark
	c.job.collected = c.job.collected || reaps
	return reaps
}

// flushRate is how many bytes of a new file are written in a second by a checkpoint
// that nobody waits for: the disk is the log's.
const flushRate = 64 << 20

// throttle takes the time that writing n bytes should take.
func (s *diskStore) throttle(n int) {
	if s.flushWaiters.Load() > 0 || s.disk.urgent() {
		return
	}
	s.disk.sleep(time.Second * time.Duration(n) / flushRate)
}

// yielder lets others run now and then in a long loop: a checkpoint has time, and
// the log's writer, which shares its processor, has not.
type yielder int

// yieldBytes is after how much work that is, a record's own included.
const (
	yieldBytes  = 64 << 10
	yieldRecord = 256
)

// yield is told of a record with n bytes that was dealt with.
func (y *yielder) yield(n int) {
	if *y += yielder(n + yieldRecord); *y >= yieldBytes {
		*y = 0
		runtime.Gosched()
	}
}

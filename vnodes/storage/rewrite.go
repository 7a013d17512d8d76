package storage

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// A checkpoint that touches much of a file copies it: a new one, with the old
// records and the new ones merged, written front to back, takes its name. That
// costs about what the disk needs for the bytes, while an update in place pays for
// each page on its own, leaves as much again as free pages, and pages half full.
// A file that holds more than twice its live data is copied for that alone.

const (
	// rewritePages is how many pages a file must have to be worth a look at what an
	// update would touch: below that it is copied.
	rewritePages = 64
	// rewriteShare is the part of a file's pages of which an update must touch one.
	rewriteShare = 4
	// rewriteWaste is how many times its live data a file may hold.
	rewriteWaste = 2
	// gcTombstones is from how many tombstones on a file is copied to be rid of them.
	gcTombstones = 1000
	// recordOverhead is what a record costs in a file besides key and value.
	recordOverhead = recordHeader + boltElement
	// sampleKeys is from how many places of a table it is judged how far its keys
	// lie apart in the file.
	sampleKeys = 64
)

// packedSize is about how long a file with these records is after it was copied.
func packedSize(d *Digest) int64 {
	return (d.Bytes + recordOverhead*d.Records) * 16 / boltFill
}

// fileUse is what is known of a store's file besides what that says itself.
type fileUse struct {
	size      int64
	rewritten int64  // size when it was last copied; 0 if that was before this start
	watermark uint64 // at that time
}

// needsCompaction reports whether a file with these records is worth copying for what
// would become free: old pages, and tombstones, if the floor has risen above them.
func (u *fileUse) needsCompaction(d *Digest, floor func() uint64) bool {
	if u.size > rewritePages*defaultPageSize() && u.size > rewriteWaste*d.Bytes && u.size > 3*max(packedSize(d), u.rewritten)/2 {
		return true
	}
	return d.Records-d.Live > max(d.Live/2, gcTombstones) && floor() > u.watermark
}

// needsCompaction reports whether the store's file is.
func (s *diskStore) needsCompaction() bool {
	s.mu.RLock()
	known, id, use, d := s.loaded && !s.closed, s.id, s.use, s.state.digest
	s.mu.RUnlock()
	return known && use.needsCompaction(&d, func() uint64 { return s.disk.watermark(id) })
}

// worthRewriting decides how w is written.
func (s *diskStore) worthRewriting(w *flushJob) (rewrite bool, err error) {
	if w.compact {
		return true, nil
	}
	if w.pages() < rewritePages {
		return true, nil
	}
	err = s.view(func(r *boltReader) error {
		touched, fresh, err := r.pages.estimate(w)
		rewrite = (touched+fresh)*rewriteShare > float64(packedSize(&w.state.digest)/defaultPageSize())+fresh
		return err
	})
	if errors.Is(err, ErrCorrupt) {
		return true, nil // the copy will say where
	}
	return rewrite, err
}

// pages is how many pages the file will have, at most.
func (w *flushJob) pages() int64 {
	return (packedSize(&w.state.digest) + w.t.bytes) / defaultPageSize()
}

// estimate says in how many pages of the file the records of w lie, and how many
// pages those fill that it does not have yet, from a sample: two that are
// neighbours in the table share a page as far as less than one lies between.
func (p *boltPages) estimate(w *flushJob) (touched, fresh float64, err error) {
	n := len(w.order)
	perPage := max(int(float64(defaultPageSize())*float64(w.state.digest.Records)/float64(max(packedSize(&w.state.digest), 1))), 1)
	switch n {
	case 0:
		return 0, 0, nil
	case 1:
		return max(1, float64(w.length(0))/float64(defaultPageSize())), 0, nil
	}
	samples := min(sampleKeys, n-1)
	apart, absent, length := 0, 0, w.length(n-1)
	for i := range samples {
		at := i * (n - 1) / samples
		length += w.length(at)
		key, next := w.t.key(w.order[at]), w.t.key(w.order[at+1])
		between, there := 0, false
		err := p.walk(key, func(k, _ []byte) bool {
			there = there || bytes.Equal(k, key)
			if between == perPage || bytes.Compare(k, next) >= 0 {
				return false
			}
			between++
			return true
		})
		if err != nil {
			return 0, 0, err
		}
		apart += between
		if !there {
			absent++
		}
	}
	part := float64(n-1) / float64(samples)
	touched = 1 + part*float64(apart)/float64(perPage)
	brings := float64(n) * float64(length) / float64(samples+1) / float64(defaultPageSize())
	fresh = brings * float64(absent) / float64(samples)
	return max(touched, brings-fresh), fresh, nil // a long record has many pages
}

// length is about what the record at i of the order takes in a file.
func (w *flushJob) length(i int) int {
	v := w.t.newest(w.order[i])
	return boltElement + len(v.key) + len(v.stored)
}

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

// createStoreFile makes the file of an empty store, durably: it appears under its
// name only when it is whole.
func createStoreFile(fsys vfs.FS, path string, id Identity, state *fileState) (*boltFile, error) {
	if _, err := os.Lstat(path); err == nil {
		return nil, fs.ErrExist
	}
	if err := fsys.MakeDir(filepath.Dir(path)); err != nil {
		return nil, err
	}
	part := path + tempSuffix
	out, err := fsys.Create(part, 0)
	if err != nil {
		return nil, err
	}
	w := newBoltWriter(out)
	w.begin(recordsBucket)
	err = errors.Join(w.finishStore(id, state, nil), out.Close())
	var f *boltFile
	if err == nil {
		f, err = mapBolt(part, false)
	}
	if err != nil {
		_ = fsys.Remove(part) // if that does not succeed the next start does it
		return nil, err
	}
	if err := vfs.RenameDurably(fsys, part, path); err != nil {
		_ = fsys.Remove(path) // it is empty, and the next try makes it anew
		return nil, errors.Join(err, f.close())
	}
	return f, nil
}

// copyTo writes the new file to path.
func (s *diskStore) copyTo(path string, w *flushJob) (state fileState, err error) {
	out, err := s.disk.fsys.Create(path, 0)
	if err != nil {
		return state, err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	c := merger{w: newBoltWriter(out), job: w, order: w.order, state: w.state, dropping: &s.dropping}
	c.w.pace = s.throttle
	if err := s.view(c.records); err != nil {
		return state, err
	}
	if err := c.w.finishStore(s.id, &c.state, &c.tree); err != nil {
		return state, err
	}
	return c.state, nil
}

// finishStore writes what a store's file says of itself, and ends it. An empty one
// has no tree.
func (w *boltWriter) finishStore(id Identity, state *fileState, tree *Tree) error {
	b, err := json.Marshal(id)
	if err != nil {
		return err
	}
	w.begin(metaBucket)
	w.put([]byte(identityKey), addChecksum(identityKey, b))
	w.put([]byte(stateKey), addChecksum(stateKey, state.encode()))
	if tree != nil {
		w.put([]byte(treeKey), addChecksum(treeKey, tree.Append(nil)))
	}
	return w.finishFile()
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

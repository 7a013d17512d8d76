package storage

import (
	"slices"

	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
)

// A large file is updated by appending the changed pages. A smaller one has few pages to scatter, and would be
// checked in full each time that it is opened again.

// canAppend reports whether w may leave unused pages in the file. That needs the rewrite that frees them to be possible.
func (s *diskStore) canAppend(w *flushJob) bool {
	if !s.IsLarge() || s.use.metDamage || len(w.order) == 0 {
		return false
	}
	if space := s.disk.Space(); space.Known && space.Free < space.neededToAppend(s.use.size) {
		return false
	}
	return !slices.ContainsFunc(w.order, func(number uint32) bool { return len(w.t.Key(number)) >= bolt.KeySegment })
}

// neededToAppend is the free space at which all flushers can copy a file of some size without reaching the low mark.
func (s *Space) neededToAppend(size int64) int64 { return s.clearAt(s.Low) + flushers*size }

// hasAged reports whether appending has wasted so much of the file that its next flush should rewrite it: from a quarter
// to a half of the rest. The limit differs between files, or all would be rewritten at the same time. On a disk that is
// filling up it is an eighth. Without room for a copy there is none, and the file is updated in place.
func (s *diskStore) hasAged() bool {
	space := s.disk.Space()
	if space.Known && space.Free < s.use.size+s.disk.memtableBytes.Load() {
		return false
	}
	used := s.use.size - s.use.wasted
	limit := used/4 + used/4*int64(s.state.file%256)/256
	if space.Known && space.Free < 2*space.neededToAppend(s.use.size) {
		limit = used / 8
	}
	return s.use.wasted > limit && !s.use.metDamage
}

// recallWaste estimates the waste from before the store was opened, which no file records. It is what exceeds the pages
// that the records need, if those are as full as a sample. The caller holds flushMu.
func (s *diskStore) recallWaste() {
	if !s.use.wasteUnknown {
		return
	}
	var fill float64
	err := s.file.use(s, func(f *bolt.File) (err error) {
		fill, err = f.SampleFill()
		return err
	})
	if err != nil {
		return // the next flush tries again
	}
	d := &s.state.digest
	needed := int64(float64(d.Bytes+recordOverhead*d.Records) / fill)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.use.wasted = max(s.use.size-needed, 0)
	s.use.wasteUnknown = false
}

// appendPages writes the records of w in one transaction, whose pages follow the file's end. Readers use the old version
// until it is durable.
func (s *diskStore) appendPages(w *flushJob) error {
	if err := s.file.pin(s); err != nil {
		return err
	}
	defer s.file.unpin()
	out, err := s.disk.fsys.Open(s.path())
	if err != nil {
		return err
	}
	defer out.Close() //nolint:errcheck // what counts has been synced
	state := w.state
	var tree Tree
	var branches bolt.Branches
	a := s.newAppender(tally{&state.digest, &tree})
	err = s.file.use(s, func(f *bolt.File) error {
		return f.Append(out, a, func(r *bolt.Reader) (map[string][]byte, error) {
			if err := readTree(r, &tree); err != nil {
				return nil, err
			}
			if err := w.appendTo(a); err != nil {
				return nil, err
			}
			branches = r.Branches()
			return metaValues(s.id, &state, &tree), nil
		})
	})
	if err != nil {
		return err
	}
	if err := s.installAppended(w, &state); err != nil {
		return err
	}
	_ = s.view(func(r *bolt.Reader) error { // the next read reports an error
		r.Inherit(branches)
		return nil
	})
	return nil
}

// installAppended makes readers use the new version of the file.
func (s *diskStore) installAppended(w *flushJob, state *fileState) error {
	use := s.use // only flushes change it
	use.size = fileSize(s.path())
	added := packedSize(&state.digest) - packedSize(&w.state.digest)
	use.wasted += max(use.size-s.use.size-added, 0)
	s.installMu.Lock()
	defer s.installMu.Unlock()
	err := s.file.reopen(s)
	s.install(w, state, use)
	return err
}

// newAppender returns an appender that is paced like a rewrite, and adds its changes to count.
func (s *diskStore) newAppender(count tally) *bolt.Appender {
	var y yielder
	return &bolt.Appender{
		Hurried: s.hurried,
		Pace: func(n int) {
			y.After(n)
			s.throttle(n)
		},
		Count: func(c bolt.Change, old []byte) error {
			if s.dropping.Load() {
				return ErrClosed
			}
			y.yield(len(c.Stored))
			return count.replace(c.Key, old, c.Stored)
		},
	}
}

// appendTo passes the records of w to a, in parts that bound its memory.
func (w *flushJob) appendTo(a *bolt.Appender) error {
	var changes []bolt.Change
	for part := range slices.Chunk(w.order, appendRecords) {
		changes = changes[:0]
		for _, number := range part {
			v := w.t.Newest(number)
			changes = append(changes, bolt.Change{Key: v.Key, Stored: v.Stored})
		}
		if err := a.Put(changes); err != nil {
			return err
		}
	}
	return nil
}

// appendRecords is the size of those parts.
const appendRecords = 4096

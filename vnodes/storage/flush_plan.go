package storage

import (
	"bytes"
	"errors"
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
		rewrite = (touched+fresh)*rewriteShare > float64(packedSize(&w.state.digest)/r.pages.pageSize)+fresh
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
	perPage := max(int(float64(p.pageSize)*float64(w.state.digest.Records)/float64(max(packedSize(&w.state.digest), 1))), 1)
	switch n {
	case 0:
		return 0, 0, nil
	case 1:
		return max(1, float64(w.length(0))/float64(p.pageSize)), 0, nil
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
	brings := float64(n) * float64(length) / float64(samples+1) / float64(p.pageSize)
	fresh = brings * float64(absent) / float64(samples)
	return max(touched, brings-fresh), fresh, nil // a long record has many pages
}

// length is about what the record at i of the order takes in a file.
func (w *flushJob) length(i int) int {
	v := w.t.newest(w.order[i])
	return boltElement + len(v.key) + len(v.stored)
}

package storage

import (
	"bytes"
	"errors"

	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// A flush either rewrites the file sequentially (flush_rewrite.go) or updates it in place
// (flush_update.go). A rewrite costs in proportion to the file, and also compacts it. An update
// costs in proportion to the pages it touches, but more for each, and leaves free and half-full
// pages. This file chooses between them.

const (
	// Files with fewer than rewritePages pages are always rewritten.
	rewritePages = 64
	// A flush that touches over 1/rewriteShare of the pages rewrites the file.
	rewriteShare = 4
	// A file over rewriteWaste times the size of its data is compacted.
	rewriteWaste = 2
	// gcTombstones is the least number of tombstones that justifies compacting a file of over rewritePages.
	gcTombstones = 1000
	// recordOverhead is what a record costs in a file besides key and value.
	recordOverhead = record.Header + bolt.ElementSize
	// sampleKeys is the sample size of estimate.
	sampleKeys = 64
)

// packedSize estimates the size of a file with these records after a rewrite.
func packedSize(d *Digest) int64 {
	return (d.Bytes + recordOverhead*d.Records) * 16 / bolt.Fill
}

// fileUse is the in-memory state for deciding when to compact a file.
type fileUse struct {
	size      int64
	rewritten int64  // size after the last rewrite; 0 if there was none since the start
	watermark uint64 // used by that rewrite
	damaged   bool   // and can be written from its copy
}

// needsCompaction reports whether a rewrite would free enough pages or tombstones.
func (u *fileUse) needsCompaction(d *Digest, watermark func() uint64) bool {
	if u.damaged || u.size > rewritePages*bolt.PageSize() && u.size > rewriteWaste*d.Bytes && u.size > 3*max(packedSize(d), u.rewritten)/2 {
		return true
	}
	tombstones, small := d.Records-d.Live, packedSize(d) < rewritePages*bolt.PageSize()
	return tombstones > d.Live/2 && (small || tombstones > gcTombstones) && watermark() > u.watermark
}

// needsCompaction reports whether the store's file is due for compaction.
func (s *diskStore) needsCompaction() bool {
	s.mu.RLock()
	known, id, use, d := s.loaded && !s.closed, s.id, s.use, s.state.digest
	s.mu.RUnlock()
	return known && use.needsCompaction(&d, func() uint64 { return s.disk.watermark(id) })
}

// worthRewriting decides how w is written.
func (s *diskStore) worthRewriting(w *flushJob) (rewrite bool, err error) {
	if w.compact || s.copy != nil || w.pages() < rewritePages {
		return true, nil
	}
	// A sample of a file that is not in the page cache reads far more than so few keys touch.
	if most := int64(len(w.order)) + w.t.Bytes()/bolt.PageSize(); most*rewriteShare < packedSize(&w.state.digest)/bolt.PageSize() {
		return false, nil
	}
	err = s.view(func(r *bolt.Reader) error {
		touched, fresh, err := w.estimate(r)
		rewrite = (touched+fresh)*rewriteShare > float64(packedSize(&w.state.digest)/r.PageSize())+fresh
		return err
	})
	if errors.Is(err, ErrCorrupt) {
		return true, nil // the rewrite will locate the damage
	}
	return rewrite, err
}

// pages is how many pages the file will have, at most.
func (w *flushJob) pages() int64 {
	return (packedSize(&w.state.digest) + w.t.Bytes()) / bolt.PageSize()
}

// estimate returns how many existing pages an update would touch, and how many it would add. It
// samples pairs of adjacent memtable keys and counts the file's records between them.
func (w *flushJob) estimate(r *bolt.Reader) (touched, fresh float64, err error) {
	n := len(w.order)
	perPage := max(int(float64(r.PageSize())*float64(w.state.digest.Records)/float64(max(packedSize(&w.state.digest), 1))), 1)
	switch n {
	case 0:
		return 0, 0, nil
	case 1:
		return max(1, float64(w.length(0))/float64(r.PageSize())), 0, nil
	}
	samples := min(sampleKeys, n-1)
	apart, absent, length := 0, 0, w.length(n-1)
	for i := range samples {
		at := i * (n - 1) / samples
		length += w.length(at)
		key, next := w.t.Key(w.order[at]), w.t.Key(w.order[at+1])
		between, there := 0, false
		err := r.Walk(key, func(k, _ []byte) bool {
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
	brings := float64(n) * float64(length) / float64(samples+1) / float64(r.PageSize())
	fresh = brings * float64(absent) / float64(samples)
	return max(touched, brings-fresh), fresh, nil // a long record has many pages
}

// length estimates the size in a file of record i in key order.
func (w *flushJob) length(i int) int {
	v := w.t.Newest(w.order[i])
	return bolt.ElementSize + len(v.Key) + len(v.Stored)
}

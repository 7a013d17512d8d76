// Package readset notes which records a query has read, so that it is run again only after a write that concerns it.
package readset

import (
	"bytes"
	"hash/maphash"
	"slices"
	"time"
)

// Bounds of a Set. Beyond them it covers more than was read.
const (
	maxReads    = 64  // keys and ranges
	maxRangeKey = 256 // bytes of either end of a range
)

// Set is what the reply of a query depends on.
type Set struct {
	Keys   []uint64 // by HashKey
	ranges []keyRange
	all    bool      // any record
	Until  time.Time // the cluster's time at which the reply may change by itself; zero for never
}

// keyRange is the keys from first on, up to those that begin with last. So an empty last leaves it open.
type keyRange struct{ first, last []byte }

var seed = maphash.MakeSeed()

// HashKey returns the hash under which key is listed in Set.Keys.
func HashKey(key []byte) uint64 { return maphash.Bytes(seed, key) }

// AddKey notes a read of one record.
func (s *Set) AddKey(key []byte) {
	if h := HashKey(key); !slices.Contains(s.Keys, h) && s.hasRoom() {
		s.Keys = append(s.Keys, h)
	}
}

// AddRange notes a scan from first on, up to the keys that begin with last.
func (s *Set) AddRange(first, last []byte) {
	if s.hasRoom() {
		s.ranges = append(s.ranges, keyRange{bytes.Clone(Shorten(first)), bytes.Clone(Shorten(last))})
	}
}

// Shorten cuts a key to the length that the end of a range may have.
func Shorten(key []byte) []byte { return key[:min(len(key), maxRangeKey)] }

// hasRoom reports whether s takes another key or range. A full one covers all records instead.
func (s *Set) hasRoom() bool {
	if len(s.Keys)+len(s.ranges) == maxReads {
		s.Keys = nil
		s.ranges = nil
		s.all = true
	}
	return !s.all
}

// AddPrefix notes a scan of the keys with a prefix, unless a range begins there already.
func (s *Set) AddPrefix(prefix []byte) {
	if !slices.ContainsFunc(s.ranges, func(r keyRange) bool { return bytes.Equal(r.first, prefix) }) {
		s.AddRange(prefix, prefix)
	}
}

// AddAll makes s cover any record.
func (s *Set) AddAll() { s.all = true }

// HoldsUntil notes that the reply may change by itself at t.
func (s *Set) HoldsUntil(t time.Time) {
	if s.Until.IsZero() || t.Before(s.Until) {
		s.Until = t
	}
}

// Scans reports whether s has a range, or covers all records.
func (s *Set) Scans() bool { return s.all || len(s.ranges) > 0 }

// Scanned reports whether s has a range that includes key, or covers all records. It ignores s.Keys.
func (s *Set) Scanned(key []byte) bool {
	return s.all || slices.ContainsFunc(s.ranges, func(r keyRange) bool {
		return bytes.Compare(key, r.first) >= 0 && bytes.Compare(key[:min(len(key), len(r.last))], r.last) <= 0
	})
}

// Covers reports whether a write under key may change the reply.
func (s *Set) Covers(key []byte) bool {
	return s.Scanned(key) || slices.Contains(s.Keys, HashKey(key))
}

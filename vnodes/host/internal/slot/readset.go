package slot

import (
	"bytes"
	"hash/maphash"
	"slices"
	"time"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// Bounds of a readSet. Beyond them it covers more than was read.
const (
	maxReads    = 64  // keys and ranges
	maxRangeKey = 256 // bytes of either end of a range
)

// clockRerun is how long the reply of a query holds that has read the clock.
const clockRerun = time.Second

// readSet is what the reply of a query depends on.
type readSet struct {
	keys   []uint64 // by hashKey
	ranges []keyRange
	all    bool      // any record
	until  time.Time // the cluster's time at which the reply may change by itself; zero for never
}

// keyRange is the keys from first on, up to those that begin with last. So an empty last leaves it open.
type keyRange struct{ first, last []byte }

func hashKey(key []byte) uint64 { return maphash.Bytes(overlaySeed, key) }

func (s *readSet) addKey(key []byte) {
	if h := hashKey(key); !slices.Contains(s.keys, h) && s.hasRoom() {
		s.keys = append(s.keys, h)
	}
}

func (s *readSet) addRange(first, last []byte) {
	if s.hasRoom() {
		s.ranges = append(s.ranges, keyRange{bytes.Clone(shorten(first)), bytes.Clone(shorten(last))})
	}
}

func shorten(key []byte) []byte { return key[:min(len(key), maxRangeKey)] }

// hasRoom reports whether s takes another key or range. A full one covers all records instead.
func (s *readSet) hasRoom() bool {
	if len(s.keys)+len(s.ranges) == maxReads {
		s.keys, s.ranges, s.all = nil, nil, true
	}
	return !s.all
}

func (s *readSet) holdsUntil(t time.Time) {
	if s.until.IsZero() || t.Before(s.until) {
		s.until = t
	}
}

// scans reports whether s covers more than its keys.
func (s *readSet) scans() bool { return s.all || len(s.ranges) > 0 }

// scanned reports whether that includes key.
func (s *readSet) scanned(key []byte) bool {
	return s.all || slices.ContainsFunc(s.ranges, func(r keyRange) bool {
		return bytes.Compare(key, r.first) >= 0 && bytes.Compare(key[:min(len(key), len(r.last))], r.last) <= 0
	})
}

func (s *readSet) covers(key []byte) bool {
	return s.scanned(key) || slices.Contains(s.keys, hashKey(key))
}

// tracked is the txn of a query that notes its reads. It must override every method of bridge.Host that reads.
type tracked struct {
	visible
	reads *readSet
}

func (t tracked) Record(key []byte) (vnodes.Record, bool, error) {
	t.reads.addKey(key)
	return t.visible.Record(key)
}

func (t tracked) Held(key []byte) (vnodes.Record, bool, error) {
	t.reads.addKey(key)
	return t.visible.Held(key)
}

func (t tracked) Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	var last []byte
	defer func(first []byte) { t.reads.addRange(first, last) }(bytes.Clone(from)) // also if fn panics
	return t.visible.Ascend(from, noteStop(&last, fn))
}

// noteStop returns fn, which also sets *at to the key at which it ends a scan.
func noteStop(at *[]byte, fn func(key []byte, r vnodes.Record) bool) func(key []byte, r vnodes.Record) bool {
	return func(key []byte, r vnodes.Record) bool {
		more := fn(key, r)
		if !more {
			*at = bytes.Clone(shorten(key))
		}
		return more
	}
}

func (t tracked) Now() time.Time {
	now := t.visible.Now()
	t.reads.holdsUntil(now.Add(clockRerun))
	return now
}

func (t tracked) Passed(at time.Time) bool {
	passed := t.visible.Passed(at)
	if !passed {
		t.reads.holdsUntil(t.v.env.Translate(at))
	}
	return passed
}

// Map takes any use of a map for a read of all of it. The map asks t.Passed whether an entry has expired.
func (t tracked) Map(bucket string, key []byte, name string) (bridge.Map, error) {
	prefix := t.newMap(hidden.Owner{Bucket: bucket, Key: key}, name).KeyPrefix()
	if !slices.ContainsFunc(t.reads.ranges, func(r keyRange) bool { return bytes.Equal(r.first, prefix) }) {
		t.reads.addRange(prefix, prefix)
	}
	return t.visible.Map(bucket, key, name)
}

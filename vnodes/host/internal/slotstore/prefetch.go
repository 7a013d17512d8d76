package slotstore

import (
	"slices"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// prefetchKeys is how many records VisitSorted reads ahead.
const prefetchKeys = 256

func (s *Store) prefetch(n int, key func(i int) []byte) {
	if d, ok := s.onDisk(); ok {
		d.Prefetch(n, key)
	}
}

// PrefetchReplaced reads the records that writes replace side by side, so that their lookups need not wait for the
// disk one after another. Any goroutine may call it.
func (s *Store) PrefetchReplaced(writes []storage.Write) {
	s.prefetch(len(writes), func(i int) []byte { return writes[i].Key })
}

// PostponeLatest has got called with what Latest returns now, but later: on any goroutine, and at the latest when read is
// called. If read is nil, it has done nothing, because Latest is cheap. Worker only.
func (s *Store) PostponeLatest(key []byte, got func(vnodes.Record, bool, error)) (read func()) {
	if d, ok := s.onDisk(); ok {
		return d.PostponeLatest(key, func(r vnodes.Record, ok bool, err error) { got(r, ok, s.Notice(err)) })
	}
	return nil
}

// VisitSorted calls fn with the durable records under keys, in key order, until it reports false. It changes keys.
func (s *Store) VisitSorted(keys []string, fn func(key []byte, r vnodes.Record) bool) error {
	slices.Sort(keys)
	for some := range slices.Chunk(slices.Compact(keys), prefetchKeys) {
		s.prefetch(len(some), func(i int) []byte { return []byte(some[i]) })
		for _, k := range some {
			key := []byte(k)
			r, ok, err := s.Get(key)
			if err != nil {
				return err
			}
			if ok && !fn(key, r) {
				return nil
			}
		}
	}
	return nil
}

// Package undo gives queries snapshots of a store that has none, so that writes need not wait for them.
//
// Before a writer changes records, it hands the [Log] their old versions. A reader reads the store as it is now, and then
// asks its [Snapshot] whether that record has been replaced. Because of these two orders, a reader that has met a new
// version always finds the old one.
//
// The package has no goroutines, and all methods are safe for concurrent use.
package undo

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringcore/ringcore/vnodes"
)

// Version is what a key held before a write.
type Version struct {
	Key    string
	Record vnodes.Record
	Found  bool
	Err    error          // it could not be read
	Load   func() Version // if not nil, it is still on disk, and Load returns it
	Size   int            // about the bytes that it keeps in memory
}

// Change is the versions that one atomic append replaces.
type Change struct{ Replaced []Version }

// Log holds the old versions that the snapshots of one store need.
//
// A change counts from its End, when it is durable. Its versions then go to the newest snapshot only, and only the first
// one of each key is kept. So a write costs the same however many queries run, and a key that is written again and again
// takes no further memory. An older snapshot looks into the newer ones too.
type Log struct {
	Budget *Budget

	readers atomic.Int32
	size    atomic.Int64 // of the versions that it keeps; changed under mu

	mu      sync.Mutex // guards the rest, and the fields of the snapshots; never held over I/O
	newest  *Snapshot  // nil if none is open
	oldest  *Snapshot  // likewise
	spare   *Snapshot  // a released one, so that queries which come one at a time allocate none
	pending []*Change  // begun and not ended, oldest first
}

// Snapshot is the records as they were when it was taken. Readers share one until a change ends.
type Snapshot struct {
	log          *Log
	older, newer *Snapshot
	readers      int
	replaced     map[string]Version // the old versions of the keys that were written between this snapshot and newer
	lost         error              // why it can no longer be read
}

// InUse reports whether a snapshot is open.
func (l *Log) InUse() bool { return l.readers.Load() > 0 }

// Begin precedes the append of a change.
func (l *Log) Begin(c *Change) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending = append(l.pending, c)
}

// End shows c to the snapshots that are taken from now on.
func (l *Log) End(c *Change) {
	if grown := l.end(c); grown {
		l.Budget.enforce(l)
	}
}

func (l *Log) end(c *Change) (grown bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.pending, c)
	l.pending = slices.Delete(l.pending, i, i+1)
	if l.newest == nil {
		return false
	}
	for _, v := range c.Replaced {
		l.newest.keep(v)
	}
	return true
}

// giveWay invalidates the oldest snapshot, to free memory. Only that one needs all versions that l keeps.
func (l *Log) giveWay() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.oldest != nil {
		l.loseOldest(l.Budget.Exceeded)
	}
}

// LoseAll fails all further reads of the open snapshots.
func (l *Log) LoseAll(why error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.oldest != nil {
		l.loseOldest(why)
	}
}

func (l *Log) loseOldest(why error) {
	l.oldest.lost = why
	l.remove(l.oldest)
}

// remove unlinks s, and leaves its versions to the snapshot before it. mu is held.
func (l *Log) remove(s *Snapshot) {
	for _, v := range s.replaced {
		l.grow(-v.Size)
		if s.older != nil {
			s.older.keep(v)
		}
	}
	if s.older == nil {
		l.oldest = s.newer
	} else {
		s.older.newer = s.newer
	}
	if s.newer == nil {
		l.newest = s.older
	} else {
		s.newer.older = s.older
	}
	s.replaced = nil
	s.older = nil
	s.newer = nil
}

func (l *Log) grow(bytes int) {
	l.size.Add(int64(bytes))
	l.Budget.used.Add(int64(bytes))
}

// keep adds v, unless s has an earlier version of its key. mu is held.
func (s *Snapshot) keep(v Version) {
	if _, has := s.replaced[v.Key]; has {
		return
	}
	if s.replaced == nil {
		s.replaced = make(map[string]Version)
	}
	s.replaced[v.Key] = v
	s.log.grow(v.Size)
}

// Take returns a snapshot with the changes that have ended. Release must follow.
func (l *Log) Take() *Snapshot {
	l.readers.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.newest == nil:
		l.newest = l.newSnapshot()
		l.oldest = l.newest
	case len(l.newest.replaced) > 0:
		l.newest.newer = l.newSnapshot()
		l.newest.newer.older = l.newest
		l.newest = l.newest.newer
	}
	l.newest.readers++
	return l.newest
}

func (l *Log) newSnapshot() *Snapshot {
	s := l.spare
	if s == nil {
		return &Snapshot{log: l}
	}
	l.spare = nil
	return s
}

// Release ends one reader's use of s. Later reads of s do no harm, but their results mean nothing.
func (s *Snapshot) Release() {
	l := s.log
	l.readers.Add(-1)
	l.mu.Lock()
	defer l.mu.Unlock()
	s.readers--
	if s.readers == 0 && s.lost == nil {
		l.remove(s)
		l.spare = s
	}
}

// Outdated reports whether a change has ended since s was taken. The error says why s can no longer be read.
func (s *Snapshot) Outdated() (bool, error) {
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	return len(s.replaced) > 0, s.lost
}

// Current reports whether s still shows the latest records: no change has ended since it was taken, and none is under way.
func (s *Snapshot) Current() bool {
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	return len(s.replaced) == 0 && len(s.log.pending) == 0 && s.lost == nil
}

// Replaced returns the version of key in s; false if it is the one that the caller has just read from the store. Readers
// share its value.
func (s *Snapshot) Replaced(key []byte) (Version, bool) {
	v, ok := s.find(key)
	if v.Load != nil {
		v = v.Load()
	}
	return v, ok
}

func (s *Snapshot) find(key []byte) (Version, bool) {
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	if s.lost != nil {
		return Version{Err: s.lost}, true
	}
	for at := s; at != nil; at = at.newer {
		if v, ok := at.replaced[string(key)]; ok {
			return v, true
		}
	}
	for _, c := range s.log.pending {
		for i := range c.Replaced {
			if c.Replaced[i].Key == string(key) {
				return c.Replaced[i], true
			}
		}
	}
	return Version{}, false
}

package storage

import "sync"

// watchlist is the stores that may need a flush or a compaction. The flushers look at no others.
type watchlist struct {
	stores map[*diskStore]struct{} // guarded by Disk.mu

	mu    sync.Mutex // taken after any other lock
	added []*diskStore
}

// add follows a change that may give the flushers work in s.
func (w *watchlist) add(s *diskStore) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.added = append(w.added, s)
}

// current returns the set, from which the caller deletes the stores that it finds without work. It holds Disk.mu.
func (w *watchlist) current() map[*diskStore]struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.stores) == 0 {
		w.stores = make(map[*diskStore]struct{}) // an emptied map keeps its size
	}
	for _, s := range w.added {
		w.stores[s] = struct{}{}
	}
	w.added = nil
	return w.stores
}

package querysync

import "sync"

// Lock keeps the queries beside the worker from a user's vnode that is closed, or is being told that it leads.
// Unlike a sync.RWMutex it may be waited for while a query hangs; see system.LongLock.
type Lock struct {
	mu      sync.Mutex
	queries int
	locked  bool
	idle    chan struct{} // closed by the last query, if the worker waits for that
}

// Enter admits a query, unless the lock is taken.
func (l *Lock) Enter() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.locked {
		l.queries++
	}
	return !l.locked
}

// Leave follows an Enter that has reported true.
func (l *Lock) Leave() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queries--
	if l.queries == 0 && l.idle != nil {
		close(l.idle)
		l.idle = nil
	}
}

// InUse reports whether a query has entered and not left.
func (l *Lock) InUse() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.queries > 0
}

// Refuse is Lock without the wait.
func (l *Lock) Refuse() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.locked = true
}

// Lock refuses further queries, and waits for those that run. Worker only.
func (l *Lock) Lock() {
	l.mu.Lock()
	l.locked = true
	if l.queries == 0 {
		l.mu.Unlock()
		return
	}
	idle := make(chan struct{})
	l.idle = idle
	l.mu.Unlock()
	<-idle
}

// Unlock admits queries again.
func (l *Lock) Unlock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.locked = false
}

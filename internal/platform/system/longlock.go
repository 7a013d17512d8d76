package system

import (
	"sync"
	"sync/atomic"
)

// LongLock is a lock whose holder may wait: for the network, a timer or other goroutines. A sync.Mutex must
// never be held over such a wait, because virtual time stands still while a goroutine is blocked on one.
//
// The zero value is unlocked. Without contention it costs as much as a sync.Mutex.
type LongLock struct {
	users atomic.Int32 // the holder and those who wait

	mu     sync.Mutex
	passed bool // the lock is free for one of those who wait
	wake   sync.Cond
}

// Lock waits until the lock is free, and takes it.
func (l *LongLock) Lock() {
	if l.users.Add(1) == 1 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.wake.L == nil {
		l.wake.L = &l.mu
	}
	for !l.passed {
		l.wake.Wait()
	}
	l.passed = false
}

// TryLock takes the lock if it is free, and reports whether it did.
func (l *LongLock) TryLock() bool { return l.users.CompareAndSwap(0, 1) }

// Unlock releases the lock.
func (l *LongLock) Unlock() {
	if l.users.Add(-1) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.passed = true
	l.wake.Signal()
}

// Package lull lets a backup or a resize ask that slow deferred calls be left waiting for a while, so that it finds a
// moment in which none runs. All is safe for concurrent use.
package lull

import (
	"maps"
	"sync"
	"time"
)

// Lull is a pause of slow timers and messages, which lasts while any request for it is in force. The zero value has none.
type Lull struct {
	mu    sync.Mutex
	asked map[any]time.Time // when the request of each asker expires
	began time.Time         // since when some request has been in force without a break
}

// Ask has the lull last for d from now. It replaces what the same asker has asked for.
func (l *Lull) Ask(asker any, d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.asked == nil {
		l.asked = make(map[any]time.Time)
	}
	l.forgetEnded()
	if len(l.asked) == 0 {
		l.began = time.Now()
	}
	l.asked[asker] = time.Now().Add(d)
}

// End withdraws the asker's request.
func (l *Lull) End(asker any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.asked, asker)
}

// Lasts reports whether anybody still asks for the lull.
func (l *Lull) Lasts() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forgetEnded()
	return len(l.asked) > 0
}

// Age returns for how long the lull has lasted; false if nobody asks for it.
func (l *Lull) Age() (age time.Duration, lasts bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forgetEnded()
	return time.Since(l.began), len(l.asked) > 0
}

// forgetEnded drops the requests that have expired. mu is held.
func (l *Lull) forgetEnded() {
	now := time.Now()
	maps.DeleteFunc(l.asked, func(_ any, until time.Time) bool { return !until.After(now) })
}

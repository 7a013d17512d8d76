package auth

import (
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// At most refusalBurst refusals of each kind are logged in a refusalWindow.
const (
	refusalBurst  = 10
	refusalWindow = 10 * time.Second
)

// refusals are limited by kind, so that a flood without credentials does not hide
// what a user tries.
type refusals struct{ unauthenticated, forbidden limiter }

// limiter counts events and picks those to log.
type limiter struct {
	mu      sync.Mutex
	total   uint64
	since   time.Time // start of the window
	logged  int       // in this window
	skipped int       // since the last one logged
}

// add counts an event. If it is to be logged, skipped is how many before it were not.
func (l *limiter) add() (skipped int, log bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total++
	if now := time.Now(); now.Sub(l.since) >= refusalWindow {
		l.since, l.logged = now, 0
	}
	if l.logged == refusalBurst {
		l.skipped++
		return 0, false
	}
	l.logged++
	skipped, l.skipped = l.skipped, 0
	return skipped, true
}

func (l *limiter) count() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total
}

// Refused counts the operations that were refused, logged or not.
func (g *Guard) Refused() (unauthenticated, forbidden uint64) {
	if g == nil {
		return 0, 0
	}
	return g.refusals.unauthenticated.count(), g.refusals.forbidden.count()
}

// Audit records that the caller ran op, which changes the cluster. attrs are as slog's.
func (s *Session) Audit(op string, attrs ...any) {
	if s != nil {
		s.guard.Log.Info("audit: change", append(s.attrs(s.Name(), op), attrs...)...)
	}
}

func (s *Session) auditRefusal(op string, err *wire.Error) {
	limit := &s.guard.refusals.unauthenticated
	if err.Code == wire.Forbidden {
		limit = &s.guard.refusals.forbidden
	}
	skipped, log := limit.add()
	if !log {
		return
	}
	name := s.Name()
	if s.hash != nil {
		users, _ := s.guard.Users()
		if _, known := users[name]; !known {
			name = "" // part of an unknown token, which may be a secret
		}
	}
	s.guard.Log.Warn("audit: refused", append(s.attrs(name, op), "err", err, "skipped", skipped)...)
}

func (s *Session) attrs(user, op string) []any {
	return []any{"user", user, "listener", s.listener, "remote", s.remote, "op", op}
}

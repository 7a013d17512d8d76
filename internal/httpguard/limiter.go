package httpguard

import (
	"context"
	"net"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/socket"
)

// Limiter bounds the connections of an HTTP server: the node's own, or a program's. At the limit, a new connection
// replaces an idle one, or else waits. Both show in the Guard's log, metrics and status.
type Limiter struct {
	guard   *Guard
	limit   Limit
	slots   *socket.Limiter
	waiting atomic.Int32
}

// NewLimiter returns a Limiter of so many connections, which reports under the name of limit.
func (g *Guard) NewLimiter(limit Limit, connections int) *Limiter {
	return &Limiter{guard: g, limit: limit, slots: socket.NewLimiter(connections)}
}

// Admit returns a slot for c; nil if there is no room.
func (l *Limiter) Admit(c net.Conn) *socket.Slot {
	return l.slots.Admit(socket.HandshakeGrace, func() { l.evict(c) })
}

// Wait is Admit that waits for room. It returns nil if ctx ends first.
func (l *Limiter) Wait(ctx context.Context, c net.Conn) *socket.Slot {
	slot := l.Admit(c)
	if slot != nil {
		return slot
	}
	l.waiting.Add(1)
	defer l.waiting.Add(-1)
	for slot == nil && ctx.Err() == nil {
		l.report(c) // nothing else is accepted meanwhile, so only this wait can keep the limit in log and status
		round, cancel := context.WithTimeout(ctx, logEvery)
		slot = l.slots.Wait(round.Done(), socket.HandshakeGrace, func() { l.evict(c) })
		cancel()
	}
	return slot
}

// Crowded reports whether a connection waits. The others should then close after their requests.
func (l *Limiter) Crowded() bool { return l.waiting.Load() > 0 }

func (l *Limiter) evict(c net.Conn) {
	socket.Abort(c)
	l.report(c)
}

func (l *Limiter) report(c net.Conn) { l.guard.Reached(l.limit, "peer", c.RemoteAddr()) }

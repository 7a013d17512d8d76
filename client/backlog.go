package client

import (
	"context"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/backlog"
	"github.com/ringcore/ringcore/internal/platform/outbox"
	"github.com/ringcore/ringcore/internal/waiting"
	"github.com/ringcore/ringcore/internal/waiting/classify"
)

// The client's own link to a node may be the one that is full. A command that has been written to it can only end in
// "maybe" if it is late, so commands wait for room before that, as they do in a node.

// probeIDs is where the IDs of probes begin. A probe is a ping, and the rest of its ID is a position in the link's window.
const probeIDs = 1 << 62

// Bottleneck implements backlog.Path.
func (l *link) Bottleneck() *backlog.Window {
	if l.broken() {
		return nil
	}
	return &l.window
}

// mayWait reports whether r is a new command, and l is full.
func (l *link) mayWait(r *request) bool {
	isNew := r != nil && r.op == wire.OpCommand && r.sent.IsZero()
	return isNew && (!l.waiting.Idle() || !l.window.HasRoom())
}

// sendWhenRoom is send, once the link has room for r.
func (l *link) sendWhenRoom(ctx context.Context, h wire.Header, r *request, c *call) error {
	l.window.SetTrip(l.client.trips.To(l.peer.id))
	l.probe() // the window may have shrunk since the last request, whose answer is slow or no longer awaited
	// A pointer into r would move every request to the heap.
	copied := r.call
	ticket := classify.Request{Op: r.op, Service: r.service, Info: new(wire.ServiceInfo), Call: &copied}.Ticket()
	ticket.SetDeadline(l.client.born.Add(c.limit), time.Now(), waiting.CommitTime)
	command := &backlog.Command{Ticket: ticket, Path: l, Bytes: int64(wire.HeaderSize + len(c.body)), Onward: true}
	sent := make(chan error, 1)
	command.OnVerdict = func(verdict backlog.Verdict) {
		if verdict == backlog.Refuse {
			sent <- errCrowded
			return
		}
		defer command.Done()
		l.deductWait(&h, c)
		sent <- l.send(&h, c)
	}
	switch l.waiting.Ask(command) {
	case backlog.Go:
		return l.send(&h, c)
	case backlog.Refuse:
		return errCrowded
	}
	select {
	case err := <-sent:
		return err
	case <-ctx.Done():
	}
	canceled := l.waiting.Cancel(command)
	if canceled {
		return fmt.Errorf("%w: %w", errUnsent, ctx.Err())
	}
	return <-sent
}

// count adds the request that was just pushed to the window. l.mu is held.
func (l *link) count(c *call) {
	c.end = l.window.Queue(wire.HeaderSize + len(c.body))
	l.probeLocked()
}

// probe asks the node to confirm all that has been sent, if the window needs to know.
func (l *link) probe() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.probeLocked()
}

func (l *link) probeLocked() {
	due := l.window.TakeProbe()
	if !due {
		return
	}
	queued, _ := l.window.Positions()
	h := wire.Header{Kind: wire.KindRequest, Op: wire.OpPing, ID: probeIDs + uint64(queued), Sent: wire.SentAt(time.Since(l.client.born))}
	_ = l.out.Offer(&h, nil, false) // fails only if the link is breaking
}

// arrivedBy returns the position that the answer to a request confirms. c is its call, if it has one.
func arrivedBy(id uint64, c *call) (end int64) {
	switch {
	case c != nil:
		return c.end
	case id >= probeIDs && id != outbox.ReceiptID:
		return int64(id - probeIDs)
	}
	return 0
}

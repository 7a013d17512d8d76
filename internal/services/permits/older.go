package permits

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/metadata/ring"
)

// This file is what package release9 needs of the desks and the ledger, and goes when that does. Both protocols work on the
// same desks. So running tries, pauses and slow rates pass from one to the other as they are.

// MaxLead is how long before its slot a permit may be granted.
const MaxLead = maxLead

// Older is the protocol of release 9.
type Older interface {
	// Wake says that a desk has changed. It does not block.
	Wake(Name)
	// Backlogs covers the tasks whose keeper is on this node.
	Backlogs(service string) []Backlog
	// Due notes when permits will next be granted. The zero time stands for now.
	Due(note func(name Name, at time.Time))
}

// UseOlder has older serve the desks from now on.
func (b *Broker) UseOlder(older Older) {
	b.use(&protocol{older: older})
	b.each(func(l *limiter) {
		for _, h := range l.desk.held.all() { // the records are about to be deleted
			h.lease = 0
			l.desk.record(h)
		}
	})
}

// closing says whether the home has answered that it is closed. It is then to be removed, even if the reason has passed.
type closing struct {
	is    atomic.Bool
	heard chan struct{}
}

func (c *closing) note(r *reply) {
	isClosed := r.Refused == closed
	if was := c.is.Swap(isClosed); isClosed && !was {
		system.Wake(c.heard)
	}
}

// CloseHome makes the home grant and renew nothing, for good.
func (b *Broker) CloseHome(ctx context.Context) error {
	return b.command(ctx, &request{Greeting: &greeting{Close: true}}, new(reply))
}

// HomeIsClosed reports whether the home's last answer has said so.
func (b *Broker) HomeIsClosed() bool { return b.closing.is.Load() }

// HomeClosed gets a value when HomeIsClosed becomes true.
func (b *Broker) HomeClosed() <-chan struct{} { return b.closing.heard }

// olderLease is the one lease on which that protocol holds all permits of a desk.
type olderLease struct {
	ends    time.Time
	adopted uint64 // counts the desk's adoptions
	heard   uint64 // the lease covers so many of them
}

// covers returns until when the lease covers a permit. It covers none that has a record: the home may stop waiting for this
// lease as soon as all have one, and long round trips stretch it beyond a record's.
func (o *olderLease) covers(h *holding) time.Time {
	if h.adopted > o.heard || h.lease > 0 {
		return time.Time{}
	}
	return o.ends
}

// loanEnd is covers for a worker, who gets half of the keeper's margin too.
func (o *olderLease) loanEnd(h *holding) time.Time { return o.covers(h).Add(time.Second) }

// Desk is a node's desk for one task name.
type Desk struct{ l *limiter }

// Desk returns the desk of a task, given the name and the former names by which the caller knows it.
func (b *Broker) Desk(name Name, formerly []string) Desk {
	names := []Name{name}
	for _, task := range formerly {
		names = append(names, Name{name.Service, task})
	}
	return Desk{b.limiterOf(names...)}
}

// Names returns this node's names for the task.
func (d Desk) Names() (present Name, formerly []string) {
	for _, name := range d.l.names[1:] {
		formerly = append(formerly, name.Task)
	}
	return d.l.names[0], formerly
}

// DeskState is a summary of a desk.
type DeskState struct {
	Declared Rule
	Longest  time.Duration // the longest lease of a record
	Active   bool          // it has groups
	HasNews  bool          // its next report would not be empty
	Held     int
}

// State returns a summary of the desk.
func (d Desk) State() DeskState {
	d.l.mu.Lock()
	defer d.l.mu.Unlock()
	desk := &d.l.desk
	return DeskState{
		Declared: d.l.declared, Longest: d.l.declared.longestLease(d.l.cfg.Replicas()),
		Active: len(desk.groups) > 0, HasNews: !desk.changed.empty(), Held: len(desk.held.places),
	}
}

// ResetClock must be called when the keeper changes.
func (d Desk) ResetClock() {
	d.l.mu.Lock()
	defer d.l.mu.Unlock()
	d.l.desk.clock = termClock{}
}

// Answer applies an update and renews the lease. It returns the desk's reply, and how many permits the desk has ever adopted.
func (d Desk) Answer(u *Update, leaseEnds time.Time) (r *Report, adopted uint64) {
	l := d.l
	l.change(func() {
		if l.protocol.Load().older == nil { // the update has arrived just as the protocol was changing
			r = &Report{Rule: l.desk.rule}
			return
		}
		if time.Now().After(l.older.ends) { // after a suspension of the process, notice an expiry before renewing
			l.checkLeases()
		}
		l.older.ends = later(l.older.ends, leaseEnds)
		l.desk.apply(u, l.Now(), l.desk.record)
		l.desk.leases.released = nil
		r = l.desk.report(u.Survey, l.Now())
		adopted = l.older.adopted
	})
	return r, adopted
}

// Heard says that the keeper counts so many of the adopted permits.
func (d Desk) Heard(adopted uint64) {
	d.l.mu.Lock()
	defer d.l.mu.Unlock()
	d.l.older.heard = adopted
}

// Current reports whether the desk has reported all its groups.
func (a *Account) Current() bool { return a.state == current }

// Absent reports whether the desk has yet to begin that.
func (a *Account) Absent() bool { return a.state == absent }

// Held returns the number of the desk's permits.
func (a *Account) Held() int { return a.held }

// NoteTrip takes a round trip to the desk. A survey discards the earlier ones, because the desk may have restarted and lost
// its termClock.
func (a *Account) NoteTrip(trip time.Duration, survey bool, now time.Time) {
	if survey {
		a.shortestTrip = shortestTrip{}
	}
	a.note(trip, now)
}

// Close forgets a node that is no member any more.
func (l *Ledger) Close(node ring.NodeID) {
	l.WriteOff(l.Account(node))
	remove(&l.accounts, node)
}

// Changed reports whether Grant has groups to examine.
func (l *Ledger) Changed() bool { return !l.changed.empty() }

// CountsTries reports whether the number of concurrent tries may be limited: some node declares a Limit.AtOnce, or no
// node has reported its limit yet.
func (l *Ledger) CountsTries() bool {
	var strictest taskcall.Limit
	for _, a := range l.accounts {
		strictest = strictest.And(a.rule.Limit)
	}
	return strictest.AtOnce > 0 || !strictest.Set()
}

// outwaitLoan keeps a permit counted while a worker may use it, if no record does that. It returns false if ctx ends first.
func (l *limiter) outwaitLoan(ctx context.Context, h *holding, lentUntil time.Time) bool {
	const timeToReturn = time.Second
	l.mu.Lock()
	isRecorded := l.protocol.Load().records && (h.lease > 0 || h.adopted > l.older.heard || l.desk.rule.AtOnce == 0)
	l.mu.Unlock()
	return isRecorded || system.Sleep(ctx, time.Until(lentUntil.Add(timeToReturn)))
}

// awaitSettled returns the greeting.Settled. It gives the desks a moment to have the records of their tries written.
func (b *Broker) awaitSettled() bool {
	isRemote := func(r Rule) bool { return r.Remote }
	if b.witness.knowsOfLoss() || b.cfg.KnowsWorkers() || slices.ContainsFunc(b.Declared(), isRemote) {
		return false
	}
	ctx, cancel := context.WithTimeout(b.ctx, b.cfg.Stretch(time.Second))
	defer cancel()
	for backoff := (system.Backoff{First: time.Millisecond, Limit: retryPause}); ; {
		settled := true
		b.each(func(l *limiter) {
			lacksRecord := func(h *holding) bool { return h.lease == 0 && l.desk.rule.AtOnce > 0 }
			settled = settled && !slices.ContainsFunc(l.desk.held.all(), lacksRecord)
		})
		if settled || !backoff.Sleep(ctx) {
			return settled
		}
	}
}

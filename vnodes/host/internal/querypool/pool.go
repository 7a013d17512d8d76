// Package querypool runs the queries of a node beside each other, and bounds their number and their memory.
//
// There are two limits, both [waiting.Shares]. A query holds one of the pool's places until it ends or is overdue. And only
// a few queries may be starting at once, because what a handler allocates is not known until it shows in the heap. A query
// that meets a limit waits, and is refused when it could no longer end in time. schedule.go decides all that; package
// internal/waiting has the rules, and an example.
//
// The [Pool] owns the goroutines that run the queries, and one that sweeps. It has none while it is idle, and Close waits
// for all.
package querypool

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/waiting"
)

const (
	// sweepEvery is less than half of waiting.CommitTime, so that a refusal still comes before the deadline.
	sweepEvery = 20 * time.Millisecond
	timeSlice  = time.Millisecond // for which a goroutine takes one query after another
)

// Reason is why a query is refused.
type Reason uint8

// The reasons.
const (
	Crowded   Reason = iota // it has found no room in time
	Suspended               // see Pool.Suspend
	Closed
)

// Query is what a Pool runs. Either Run or Refuse is called, once. Only Tie is called with a lock held.
type Query interface {
	// Run reports whether it has called the query's handler. If not, its time says nothing about the method.
	Run() (handled bool)
	Refuse(Reason)
	// Interrupt says that the query is overdue. It asks Run to stop, and has the caller answered now. It is called at most
	// once, on another goroutine, and may come just before Run begins or after it has returned.
	Interrupt()
	Tie() Tie
	// Detach prepares a Detachable query to end without its vnode, and reports whether that is done. It does not block, and
	// is called again and again, at the same moments as Interrupt may be.
	Detach() bool
}

// Config says how much memory there is for a Pool's queries.
type Config struct {
	Starting    int         // how many queries may be starting at once
	HeapIsTight func() bool // reports whether the heap has little room
}

// Pool runs queries on goroutines that it reuses: a new one would have to grow its stack, which costs more than a short
// query does.
//
// Only one goroutine is called to work at a time. It lets the node's other goroutines run first, takes a query, and calls
// the next. So handlers that wait soon all run, while handlers that compute begin only as processors become free. Hundreds
// of those at once would keep heartbeats waiting for seconds.
type Pool struct {
	cfg        Config
	goroutines sync.WaitGroup
	closing    chan struct{}
	handlers   context.Context    // see Context
	cancel     context.CancelFunc // ends handlers

	mu       sync.Mutex // guards the rest
	state    state
	schedule schedule
	workers  int             // goroutines that run queries or are idle
	idle     []chan struct{} // a send calls a goroutine to work, and closing ends it
	unused   int             // idle[:unused] have not been called since the last sweep
	called   bool            // a goroutine is on its way to take a query
	sweeping bool
}

// state says whether a Pool takes queries.
type state uint8

const (
	open state = iota
	suspended
	closed
)

// New returns a pool. ctx ends when the vnodes stop.
func New(ctx context.Context, cfg Config) *Pool {
	p := &Pool{cfg: cfg, closing: make(chan struct{}), schedule: newSchedule(cfg.Starting)}
	p.handlers, p.cancel = context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() {
		if !p.Suspended() {
			p.cancel()
		}
	})
	return p
}

// Context returns the context that handlers get. It ends when the vnodes stop, or at Close if they stop while the pool is
// suspended.
func (p *Pool) Context() context.Context { return p.handlers }

// Submit has q run or refused. It does not block. t must not change afterwards.
func (p *Pool) Submit(t *waiting.Ticket, q Query) {
	why, added := p.add(waiter{query: q, ticket: t})
	if !added {
		q.Refuse(why)
	}
}

func (p *Pool) add(w waiter) (why Reason, added bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch p.state {
	case suspended:
		return Suspended, false
	case closed:
		return Closed, false
	}
	added = p.schedule.add(w)
	p.callNext()
	return Crowded, added
}

// callNext sees to it that a goroutine comes for the next query. mu is held.
func (p *Pool) callNext() {
	if p.called || !p.schedule.due() {
		return
	}
	p.called = true
	if last := len(p.idle) - 1; last >= 0 {
		p.idle[last] <- struct{}{}
		p.idle = p.idle[:last]
		p.unused = min(p.unused, last)
		return
	}
	p.workers++
	p.goroutines.Go(p.work)
	if !p.sweeping {
		p.sweeping = true
		p.goroutines.Go(p.sweep)
	}
}

// work is a goroutine that runs queries.
func (p *Pool) work() {
	calls := make(chan struct{}, 1)
	r := new(run)
	for called := true; called; _, called = <-calls {
		p.mu.Lock()
		if len(p.schedule.runs) > 0 {
			p.mu.Unlock()
			runtime.Gosched()
			p.mu.Lock()
		}
		p.runSlice(r)
		if p.state == closed {
			p.mu.Unlock()
			return
		}
		p.idle = append(p.idle, calls)
		p.callNext()
		p.mu.Unlock()
	}
}

// runSlice runs due queries for a timeSlice, each as r. mu is held, except while one runs.
func (p *Pool) runSlice(r *run) {
	p.called = false
	began := time.Now()
	for now := began; p.schedule.due() && now.Sub(began) < timeSlice; {
		*r = run{waiter: p.schedule.take(), began: now}
		inTime := p.schedule.inTime(&r.waiter, now)
		if inTime {
			p.schedule.begin(r)
		}
		p.callNext()
		p.mu.Unlock()
		handled := false
		if inTime {
			handled = r.query.Run()
		} else {
			r.query.Refuse(Crowded)
		}
		now = now.Add(time.Since(now))
		p.mu.Lock()
		if inTime {
			p.schedule.end(r, now, handled)
		}
	}
	*r = run{}
}

// sweep does what depends on the time, for as long as the pool has work.
func (p *Pool) sweep() {
	timer := time.NewTimer(sweepEvery)
	defer timer.Stop()
	for needed := true; needed; {
		p.checkHeapUntil(time.Now().Add(sweepEvery), timer)
		var overdue, late []Query
		overdue, late, needed = p.sweepOnce(time.Now())
		for _, q := range overdue {
			q.Interrupt()
		}
		for _, q := range late {
			q.Refuse(Crowded)
		}
	}
}

// checkHeapUntil lets further queries start as the heap allows, until the time of the next sweep or Close.
func (p *Pool) checkHeapUntil(sweep time.Time, timer *time.Timer) {
	for left := time.Until(sweep); left > 0; left = time.Until(sweep) {
		p.mu.Lock()
		wait := p.schedule.checkEvery()
		p.mu.Unlock()
		timer.Reset(min(wait, left))
		select {
		case <-timer.C:
		case <-p.closing:
			return
		}
		p.mu.Lock()
		p.schedule.endStarts(time.Now(), p.cfg.HeapIsTight)
		p.schedule.retry(len(p.schedule.blocked))
		p.callNext()
		p.mu.Unlock()
	}
}

// sweepOnce frees the places of overdue queries, removes the queries that have waited too long, and ends the goroutines
// that have been idle since the last sweep.
func (p *Pool) sweepOnce(now time.Time) (overdue, late []Query, needed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &p.schedule
	s.sweeps++
	overdue = s.interrupt(func(w *waiter) bool { return !w.ticket.Deadline.IsZero() && now.After(w.ticket.Overdue()) })
	late = s.drop(func(w *waiter) bool { return !s.inTime(w, now) })
	if len(overdue) > 0 {
		s.retry(len(s.blocked))
	}
	p.callNext()
	if p.state == closed {
		p.unused = len(p.idle)
	}
	for _, calls := range p.idle[:p.unused] {
		close(calls)
	}
	p.workers -= p.unused
	p.idle = slices.Delete(p.idle, 0, p.unused)
	p.unused = len(p.idle)
	p.sweeping = p.workers > 0 && p.state != closed
	return overdue, late, p.sweeping
}

// Close refuses the queries that wait and all later ones, and waits for those that run. It may be called twice.
func (p *Pool) Close() {
	p.mu.Lock()
	if p.state != closed {
		p.state = closed
		close(p.closing)
	}
	refused := p.schedule.drop(all)
	p.mu.Unlock()
	p.cancel()
	for _, q := range refused {
		q.Refuse(Closed)
	}
	p.goroutines.Wait()
}

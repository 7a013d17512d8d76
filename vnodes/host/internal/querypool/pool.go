// Package querypool runs the queries of a node beside each other, bounds their number, and lets them take turns.
//
// Queries that are alike, such as those of one method and key, form a flow (flows.go). A flow runs a limited number at
// once. Its other queries wait in order, and are refused as soon as it is plain that they would end too late.
//
// The [Pool] owns the goroutines that run them, and one that sweeps. It has none while it is idle, and Close waits for
// all.
package querypool

import (
	"runtime"
	"sync"
	"time"
)

const (
	sweepEvery = 100 * time.Millisecond
	timeSlice  = time.Millisecond // for which a goroutine takes one query after another
)

// Query is what a Pool runs. Exactly one of its methods is called, with no lock held.
type Query interface {
	Run()
	Refuse()
}

// Pool runs queries on goroutines that it reuses: a new one would have to grow its stack, which costs more than a short
// query does.
//
// Only one goroutine is called to work at a time. It lets the node's other goroutines run first, takes a query, and calls
// the next. So handlers that wait soon all run, while handlers that compute begin only as processors become free. Hundreds
// of those at once would keep heartbeats waiting for seconds.
type Pool struct {
	goroutines sync.WaitGroup
	closing    chan struct{}

	mu       sync.Mutex // guards the rest
	flows    flows
	idle     []chan struct{} // a send calls a goroutine to work, and closing ends it
	called   bool            // a goroutine is on its way to take a query
	sweeping bool
	closed   bool
}

// New returns a pool.
func New() *Pool {
	return &Pool{closing: make(chan struct{}), flows: flows{byID: make(map[uint64]*flow)}}
}

// Submit has q run or refused. It does not block. A zero deadline is none.
func (p *Pool) Submit(flow uint64, deadline time.Time, q Query) {
	w := waiter{Query: q, arrived: time.Now(), deadline: deadline}
	p.mu.Lock()
	added := false
	if !p.closed {
		added = p.flows.add(flow, w)
		p.callNext()
	}
	p.mu.Unlock()
	if !added {
		q.Refuse()
	}
}

// Running reports whether some query runs.
func (p *Pool) Running() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.flows.running > 0
}

// callNext sees to it that a goroutine comes for the next query. mu is held.
func (p *Pool) callNext() {
	if p.called || !p.flows.due() {
		return
	}
	p.called = true
	if last := len(p.idle) - 1; last >= 0 {
		p.idle[last] <- struct{}{}
		p.idle = p.idle[:last]
		return
	}
	p.goroutines.Go(p.work)
	if !p.sweeping {
		p.sweeping = true
		p.goroutines.Go(p.sweep)
	}
}

// work is a goroutine that runs queries.
func (p *Pool) work() {
	calls := make(chan struct{}, 1)
	for called := true; called; _, called = <-calls {
		p.mu.Lock()
		if p.flows.running > 0 {
			p.mu.Unlock()
			runtime.Gosched()
			p.mu.Lock()
		}
		p.called = false
		p.runSlice()
		if p.closed {
			p.mu.Unlock()
			return
		}
		p.idle = append(p.idle, calls)
		p.callNext()
		p.mu.Unlock()
	}
}

// runSlice runs due queries for a timeSlice. mu is held, except while one runs.
func (p *Pool) runSlice() {
	began := time.Now()
	for now := began; p.flows.due() && now.Sub(began) < timeSlice; {
		f, w, inTime := p.flows.take(now)
		p.callNext()
		p.mu.Unlock()
		if inTime {
			w.Run()
		} else {
			w.Refuse()
		}
		took := time.Since(now)
		now = now.Add(took)
		p.mu.Lock()
		if inTime {
			f.timed(took)
		}
		p.flows.finish(f)
	}
}

// sweep refuses the queries that have waited too long, also behind ones that hang, and ends idle goroutines.
func (p *Pool) sweep() {
	ticker := time.NewTicker(sweepEvery)
	defer ticker.Stop()
	for needed := true; needed; {
		select {
		case <-ticker.C:
		case <-p.closing:
		}
		now := time.Now()
		p.mu.Lock()
		refused := p.flows.drop(func(f *flow, w *waiter) bool { return p.closed || !f.inTime(w, now) })
		for _, calls := range p.idle {
			close(calls)
		}
		p.idle = nil
		working := p.called || p.flows.running > 0
		needed = working && !p.closed
		p.sweeping = needed
		p.mu.Unlock()
		for _, q := range refused {
			q.Refuse()
		}
	}
}

// Close refuses the queries that wait and all later ones, and waits for those that run. It may be called twice.
func (p *Pool) Close() {
	p.mu.Lock()
	if !p.closed {
		p.closed = true
		close(p.closing)
	}
	p.mu.Unlock()
	p.goroutines.Wait()
}

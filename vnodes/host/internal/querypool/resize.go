package querypool

import (
	"context"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// The switch of a resize replaces all vnodes. It cannot wait for a moment without a query, which may never come. Nor may it
// have a query run again afterwards: nobody knows how long that one needs, so it might miss a deadline that it would have met.
// So the queries that run outlive their vnodes. Each reads its snapshot from the old files, which are kept until the last
// one has ended. A resize calls Suspend and Detach in its pause, and Wait after the switch.

// Tie says how a running query depends on its vnode.
type Tie uint8

// The ties.
const (
	Detachable Tie = iota // after Query.Detach it needs only the vnode's files
	Bound                 // it may use what the user's vnode releases when it is closed, so the switch must wait for it
	Followed              // it runs for subscribers, who ask the next vnode by themselves, so nothing waits for it
)

// awaited reports whether a caller waits for r.
func (r *run) awaited() bool { return !r.interrupted && r.query.Tie() != Followed }

// RunsSince reports whether a caller waits for a query that began no later than t.
func (p *Pool) RunsSince(t time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.schedule.runs, func(r *run) bool { return r.awaited() && !r.began.After(t) })
}

// BoundAt reports whether a Bound query may still run at t, to judge by the recent ones of its method.
func (p *Pool) BoundAt(t time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	return slices.ContainsFunc(p.schedule.runs, func(r *run) bool {
		mean := p.schedule.runTimes[r.ticket.Method]
		unusual := now.Sub(r.began) > mean+mean/8
		late := now.After(t) || r.began.Add(mean).After(t)
		return r.awaited() && r.query.Tie() == Bound && (unusual || late)
	})
}

// Suspend refuses all queries that have not begun, until Resume.
func (p *Pool) Suspend() {
	p.mu.Lock()
	if p.state == open {
		p.state = suspended
	}
	refused := p.schedule.drop(all)
	p.mu.Unlock()
	for _, q := range refused {
		q.Refuse(Suspended)
	}
}

func all(*waiter) bool { return true }

// Suspended reports whether Suspend is in force.
func (p *Pool) Suspended() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state == suspended
}

// Resume ends Suspend.
func (p *Pool) Resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.state == suspended {
		p.state = open
	}
}

// Detach prepares the running queries to end without their vnodes, and reports whether all of them now can.
func (p *Pool) Detach() (done bool) {
	var running []Query
	p.mu.Lock()
	for _, r := range p.schedule.runs {
		if r.awaited() {
			running = append(running, r.query)
		}
	}
	p.mu.Unlock()
	done = true
	for _, q := range running {
		detached := q.Tie() == Detachable && q.Detach()
		done = done && detached
	}
	return done
}

// Wait returns when each running query has ended or is overdue, or when ctx ends.
func (p *Pool) Wait(ctx context.Context) {
	for ctx.Err() == nil && p.RunsSince(time.Now()) {
		system.Sleep(ctx, sweepEvery)
	}
}

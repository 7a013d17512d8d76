package permits

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// renewalTime is how long a try that has missed its slot (its start time under the rate) waits for another.
const renewalTime = 5 * time.Second

// Permit is the right to start one try under a Limit. Call Await before the try starts, and in the end exactly one of
// Release, GiveBack, Forfeit and Abandon. It is not safe for concurrent use.
type Permit struct {
	*holding
	limiter *limiter
}

// Group returns the group of tasks for which the permit was granted.
func (p *Permit) Group() string { return p.group.name }

// Lease returns a context that ends when the permit's lease lapses. The try must then be interrupted, because the permit
// may go to another node.
func (p *Permit) Lease() context.Context {
	p.limiter.mu.Lock()
	defer p.limiter.mu.Unlock()
	return p.context()
}

// Await returns when the try may start under the rate. If it returns false, the try must not start.
func (p *Permit) Await(ctx context.Context) bool { return p.awaitSlot(ctx) && p.isValid() }

// isValid looks at the clock itself, since the process may have been suspended.
func (p *Permit) isValid() bool {
	l := p.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checkLease(p.holding, time.Now())
	return !p.lapsed
}

func (p *Permit) awaitSlot(ctx context.Context) bool {
	if p.slot.IsZero() || p.useSlot(ctx) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, p.limiter.cfg.Stretch(renewalTime))
	defer cancel()
	for p.renew(ctx) {
		if p.useSlot(ctx) {
			return true
		}
	}
	return false
}

// useSlot waits for the permit's start time, and reports whether the try may start now. It may not if that time is too
// long ago, or ctx has ended.
func (p *Permit) useSlot(ctx context.Context) bool {
	l := p.limiter
	if now := l.Now(); now.After(p.slot) {
		l.change(func() { p.group.took = max(p.group.took, now.Sub(p.granted)) })
	}
	if !p.sleepUntil(ctx, p.slot) {
		return false
	}
	start, end := p.planStart()
	// Check the time again after the sleep, during which the process may have been suspended.
	return !start.After(end) && p.sleepUntil(ctx, start) && !l.Now().After(end)
}

func (p *Permit) sleepUntil(ctx context.Context, t time.Time) bool {
	wait := t.Sub(p.limiter.Now())
	return wait <= 0 || system.Sleep(ctx, wait)
}

// planStart returns the earliest start that is one interval of the rate after the group's previous try on this node,
// and the latest start that the permit allows. If start is not after end, it reserves that start.
func (p *Permit) planStart() (start, end time.Time) {
	l := p.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	start = later(l.Now(), p.group.nextStart)
	end = p.slot.Add(exactGap(l.desk.rule.PerSecond) + catchUp)
	if !start.After(end) {
		p.keepDistanceFrom(start)
	}
	return start, end
}

// keepDistanceFrom makes the group's later tries start at least one interval of the rate after start. That applies at
// once on this node, and on the others when the keeper has heard of it. The limiter's mutex is held.
func (p *Permit) keepDistanceFrom(start time.Time) {
	l := p.limiter
	g := p.group
	g.nextStart = later(g.nextStart, start.Add(l.desk.rule.distance()))
	if start.Sub(p.slot) > catchUp && g.nextStart.After(g.nextTry) {
		l.desk.delay(g, g.nextStart)
		system.Wake(l.woken)
	}
}

// renew asks the keeper for a new start time, and waits for it. Unlike the first, that comes straight to this
// goroutine, without waiting for a command of the partition, so it is unlikely to be missed again.
func (p *Permit) renew(ctx context.Context) bool {
	if ctx.Err() != nil {
		return false
	}
	l := p.limiter
	renewed := make(chan timing, 1)
	l.change(func() {
		p.group.late.join(renewed)
		l.desk.changed.join(p.group)
	})
	select {
	case t := <-renewed:
		p.timing = t
		return true
	case <-ctx.Done():
		l.change(func() { p.group.late.leave(renewed) })
		return false
	}
}

// Postpone announces that the try will begin its work only after wait. Under a rate, the group's later tries are
// delayed accordingly.
func (p *Permit) Postpone(wait time.Duration) {
	l := p.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.desk.rule.PerSecond > 0 {
		p.keepDistanceFrom(l.Now().Add(wait))
	}
}

// Release frees the permit after its try has ended. A positive pause, from a RetryAfter, asks to pause the whole group
// for that long. task is the task's run.ID.
func (p *Permit) Release(task string, pause time.Duration) {
	l := p.limiter
	l.change(func() {
		if pause > 0 {
			l.desk.pause(p.group, task, pause, l.Now())
		}
		l.desk.release(p.holding)
	})
}

// GiveBack returns a permit that no try has used.
func (p *Permit) GiveBack() {
	p.limiter.change(func() { p.limiter.desk.giveBack(p.holding) })
}

// Forfeit returns an unused permit that was granted long ago. Unlike with GiveBack, it still counts against the rate,
// since later permits may have been used meanwhile.
func (p *Permit) Forfeit() { p.Release("", 0) }

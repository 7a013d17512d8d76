package permits

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// renewalTime is how long a try that has missed its slot waits for another.
const renewalTime = 5 * time.Second

// Permit lets one try start, after Await. One of Release, GiveBack and Forfeit must be called, once. It is for one
// goroutine at a time.
type Permit struct {
	*timing
	limiter *limiter
	group   *deskGroup
	lease   context.Context
}

// Group is that of the task which may start.
func (p *Permit) Group() string { return p.group.name }

// Lease ends when the keeper may give the permit to another node. The try must then be interrupted.
func (p *Permit) Lease() context.Context { return p.lease }

// Await returns when the try may start under the rate. If it returns false, the try must not start.
func (p *Permit) Await(ctx context.Context) bool {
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

// useSlot waits for the permit's slot, and reports whether the try may start now.
func (p *Permit) useSlot(ctx context.Context) bool {
	l := p.limiter
	if now := l.now(); now.After(p.slot) {
		l.change(func() { p.group.took = max(p.group.took, now.Sub(p.granted)) })
	}
	if !p.sleepUntil(ctx, p.slot) {
		return false
	}
	start, end := p.planStart()
	// The process may have been suspended during the sleep.
	return !start.After(end) && p.sleepUntil(ctx, start) && !l.now().After(end)
}

func (p *Permit) sleepUntil(ctx context.Context, t time.Time) bool {
	wait := t.Sub(p.limiter.now())
	return wait <= 0 || system.Sleep(ctx, wait)
}

// planStart returns when the try is a gap behind the group's previous one on this node, and when its window ends.
func (p *Permit) planStart() (start, end time.Time) {
	l := p.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	start = later(l.now(), p.group.nextStart)
	end = p.slot.Add(exactGap(l.desk.rule.PerSecond) + catchUp)
	if !start.After(end) {
		p.keepDistanceFrom(start)
	}
	return start, end
}

// keepDistanceFrom has the group's later tries start a gap after this one: at once on this node, and on the others when the
// keeper has heard of it. The limiter's mutex is held.
func (p *Permit) keepDistanceFrom(start time.Time) {
	l := p.limiter
	g := p.group
	g.nextStart = later(g.nextStart, start.Add(exactGap(l.desk.rule.PerSecond)))
	if start.Sub(p.slot) > catchUp && g.nextStart.After(g.nextTry) {
		l.desk.delay(g, g.nextStart)
		system.Wake(l.woken)
	}
}

// renew waits for a new slot. That needs no step of the partition, so it is likely to come in time.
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
		p.timing = &t
		return true
	case <-ctx.Done():
		l.change(func() { p.group.late.leave(renewed) })
		return false
	}
}

// Postpone says that the try starts only after a further wait. The group's later tries then keep their distance from it.
func (p *Permit) Postpone(wait time.Duration) {
	l := p.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.desk.rule.PerSecond > 0 {
		p.keepDistanceFrom(l.now().Add(wait))
	}
}

// Release follows the end of the try. If pause is positive, the task with that run.ID asks its group to wait so long.
func (p *Permit) Release(task string, pause time.Duration) {
	l := p.limiter
	l.change(func() {
		if pause > 0 {
			l.desk.pause(p.group, task, pause, l.now())
		}
		l.desk.release(p.group)
	})
}

// GiveBack returns a permit that no try has used.
func (p *Permit) GiveBack() {
	p.limiter.change(func() { p.limiter.desk.giveBack(p.group, p.timing) })
}

// Forfeit is GiveBack for an old permit. It still counts against the rate, since later ones may have been used.
func (p *Permit) Forfeit() { p.Release("", 0) }

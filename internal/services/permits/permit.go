package permits

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// exchangeTime is how long a try waits for a permit in place of one that has come too late.
const exchangeTime = 5 * time.Second

// Permit lets one try start, after Await. One of Release, GiveBack and Forfeit must be called, once. It is for one
// goroutine at a time.
type Permit struct {
	*timing
	limiter *limiter
	group   *deskGroup
	lease   context.Context
	lost    bool // Await has given it up, and has got no other
}

// Group is that of the task which may start.
func (p *Permit) Group() string { return p.group.name }

// Lease ends when the keeper may give the permit to another node. The try must then be interrupted.
func (p *Permit) Lease() context.Context { return p.lease }

// Await returns when the try may start under the rate. If it returns false, the try must not start.
func (p *Permit) Await(ctx context.Context) bool {
	for !p.keepIfRecent() {
		exchanged := p.exchange(ctx)
		if !exchanged {
			return false
		}
	}
	for wait := p.untilStart(); wait > 0; wait = p.untilStart() { // the lag may rise meanwhile
		if !system.Sleep(ctx, wait) {
			return false
		}
	}
	return true
}

// keepIfRecent raises the group's lag to the permit's age, unless that is too high.
func (p *Permit) keepIfRecent() bool {
	l := p.limiter
	most := l.cfg.Stretch(maxLag)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.desk.rule.PerSecond == 0 {
		return true
	}
	age := l.now().Sub(p.granted)
	if age <= max(p.lag, p.group.lag) {
		return true
	}
	if age > max(most, exactGap(l.desk.rule.PerSecond)) { // under a slow rate, the next permit would come too late
		return false
	}
	l.desk.raiseLag(p.group, age)
	system.Wake(l.woken)
	return true
}

func (p *Permit) untilStart() time.Duration {
	l := p.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.desk.rule.PerSecond == 0 {
		return 0
	}
	return p.granted.Add(max(p.lag, p.group.lag)).Sub(l.now())
}

// exchange forfeits the permit, and waits for another. That needs no step of the partition, so it comes in time.
func (p *Permit) exchange(ctx context.Context) bool {
	woken := make(chan struct{}, 1)
	w := &Waiter{limiter: p.limiter, customer: customer{woken: woken}}
	w.Want(p.Group(), 1)
	defer w.Want(p.Group(), 0)
	p.Forfeit()
	p.lost = true
	ctx, cancel := context.WithTimeout(ctx, p.limiter.cfg.Stretch(exchangeTime))
	defer cancel()
	select {
	case <-woken:
		*p = w.Take(1)[0]
		return true
	case <-ctx.Done():
		return false
	}
}

// Postpone says that the try starts only after a further wait. The group's later tries then keep their distance from it.
func (p *Permit) Postpone(wait time.Duration) {
	l := p.limiter
	l.change(func() {
		if rate := l.desk.rule.PerSecond; rate > 0 {
			start := l.now().Add(wait)
			l.desk.raiseLag(p.group, start.Sub(p.granted))
			l.desk.delay(p.group, start.Add(exactGap(rate)))
		}
	})
}

// Release follows the end of the try. If pause is positive, the task with that run.ID asks its group to wait so long.
func (p *Permit) Release(task string, pause time.Duration) {
	if p.lost {
		return
	}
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

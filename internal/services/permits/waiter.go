package permits

import "time"

// Waiter is the tasks of one name that wait in one partition. None of its methods blocks.
type Waiter struct {
	limiter  *limiter
	customer customer // limiter.mu guards it
}

// NewWaiter returns a waiter without tasks. woken gets a value when a permit has come for it.
func (b *Broker) NewWaiter(name Name, rule Rule, woken chan<- struct{}) *Waiter {
	l := b.limiterOf(name)
	l.change(func() { l.desk.rule = rule })
	return &Waiter{limiter: l, customer: customer{woken: woken}}
}

// Want sets how many tasks of a group wait for a permit.
func (w *Waiter) Want(group string, tasks int) {
	w.limiter.change(func() { w.limiter.desk.want(&w.customer, group, tasks) })
}

// Ready reports whether Take would return a permit.
func (w *Waiter) Ready() bool {
	w.limiter.mu.Lock()
	defer w.limiter.mu.Unlock()
	return !w.customer.served.empty()
}

// Take returns up to most permits. Each lowers the number of its group's waiting tasks by one.
func (w *Waiter) Take(most int) (all []Permit) {
	l := w.limiter
	l.change(func() {
		for len(all) < most && !w.customer.served.empty() {
			all = append(all, Permit{l, l.desk.take(&w.customer)})
			l.taken++
		}
	})
	return all
}

// Permit lets one try start. One of Release, GiveBack and Forfeit must be called, once.
type Permit struct {
	limiter *limiter
	group   *deskGroup
}

// Group is that of the task which may start.
func (p Permit) Group() string { return p.group.name }

// Release follows the end of the try. If pause is positive, the task with that run.ID asks its group to wait so long.
func (p Permit) Release(task string, pause time.Duration) {
	l := p.limiter
	l.change(func() {
		if pause > 0 {
			l.desk.pause(p.group, task, pause, l.now())
		}
		l.desk.release(p.group)
	})
}

// GiveBack returns a permit that no try has used.
func (p Permit) GiveBack() { p.limiter.change(func() { p.limiter.desk.giveBack(p.group) }) }

// Forfeit is GiveBack for an old permit. It still counts against the rate, since later ones may have been used.
func (p Permit) Forfeit() { p.Release("", 0) }

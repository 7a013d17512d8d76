package permits

// Waiter is the handle through which one partition asks for and collects the permits of one task name. None of its
// methods blocks.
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
			all = append(all, Permit{limiter: l, holding: l.desk.take(&w.customer)})
			l.taken++
		}
	})
	return all
}

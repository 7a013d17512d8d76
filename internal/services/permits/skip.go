package permits

import (
	"fmt"
	"time"

	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// Due returns when permits will next be granted or used, so that a simulation which skips idle time stops there. It
// also wakes the limiters and the keeper, so that they notice the time that was skipped.
func (b *Broker) Due(clusterNow time.Time) (all []clustertime.Due) {
	var taken uint64
	b.each(func(l *limiter) { taken += l.taken })
	note := func(name Name, at time.Time) {
		due := clustertime.Due{Service: name.Service, Partition: -1, Lane: fmt.Sprint("permit ", taken, " of ", name.Task)}
		if now := b.Now(); at.After(now) {
			due.At = clusterNow.Add(at.Sub(now) + time.Microsecond)
		}
		all = append(all, due)
	}
	b.each(func(l *limiter) { l.due(note) })
	if k := b.keeper.Load(); k != nil {
		k.due(note)
	}
	if older := b.protocol.Load().older; older != nil {
		older.Due(note)
	}
	return all
}

// due repeats the keeper's next timer, since the home may be between two keepers.
func (l *limiter) due(note func(name Name, at time.Time)) {
	if l.protocol.Load().records && len(l.desk.groups) > 0 && !l.next.IsZero() {
		l.nudged = l.nudged || !l.calling && !l.next.After(l.Now())
		note(l.names[0], l.next)
	}
	if l.underWay() {
		note(l.names[0], time.Time{})
	}
}

// underWay reports whether permits are held or being exchanged, so that a try may start although no timer fires.
func (l *limiter) underWay() bool {
	return !l.desk.held.empty() || !l.desk.changed.empty() || l.calling || l.hasNews()
}

func (k *keeper) due(note func(name Name, at time.Time)) {
	defer system.Wake(k.woken)
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, b := range k.books {
		if b.underWay() {
			note(b.names[0], time.Time{})
		}
		if at, ok := b.ledger.NextTimer(); ok {
			note(b.names[0], at)
		}
	}
}

func (b *book) underWay() bool {
	for _, to := range b.links {
		if to.account.HasNews() {
			return true
		}
	}
	return len(b.records) > 0 || !b.ledger.changed.empty()
}

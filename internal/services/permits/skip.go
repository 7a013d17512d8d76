package permits

import (
	"fmt"
	"time"

	"github.com/ringcore/ringcore/internal/platform/clustertime"
)

// Due returns when permits will next be granted or used, so that a simulation which skips idle time stops there. It
// also wakes the limiters, so that they notice the time that was skipped.
func (b *Broker) Due(clusterNow time.Time) (all []clustertime.Due) {
	b.each(func(l *limiter) {
		due := clustertime.Due{Service: l.name.Service, Partition: -1, Lane: fmt.Sprint("permit ", l.taken, " of ", l.name.Task)}
		if l.underWay() {
			all = append(all, due)
		}
		if l.keeper == nil || len(l.keeper.ledger.timers) == 0 {
			return
		}
		if wait := l.keeper.ledger.timers[0].due.Sub(b.now()); wait > 0 {
			due.At = clusterNow.Add(wait + time.Microsecond)
		}
		all = append(all, due)
	})
	return all
}

// underWay reports whether permits are held or being exchanged, so that a try may start although no timer fires.
func (l *limiter) underWay() bool {
	if l.desk.held > 0 || !l.desk.changed.empty() {
		return true
	}
	if l.keeper == nil {
		return len(l.desk.groups) > 0 && !l.nudged.IsZero()
	}
	for _, to := range l.keeper.links {
		if to.calling || to.account.hasNews() {
			return true
		}
	}
	return !l.keeper.ledger.changed.empty()
}

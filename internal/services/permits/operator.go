package permits

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/services/taskcall"
)

// Backlog is a group that has waiting tasks or a pause.
type Backlog struct {
	Task    string         `json:"task"`
	Group   string         `json:"group"`
	Limit   taskcall.Limit `json:"limit"`
	Waiting int            `json:"waiting"`
	Running int            `json:"running"`
	Pause   time.Duration  `json:"pause,omitempty"` // the remaining time of the pause
}

// Backlogs returns a service's groups with the most waiting tasks. Only the keeper's node has any.
func (b *Broker) Backlogs(service string, most int) (all []Backlog) {
	if k := b.keeper.Load(); k != nil {
		all = k.backlogs(service)
	}
	if older := b.protocol.Load().older; older != nil {
		all = append(all, older.Backlogs(service)...)
	}
	return Longest(all, most)
}

// Backlogs returns the groups of a task that have waiting tasks or a pause.
func (l *Ledger) Backlogs(task string, now time.Time) (all []Backlog) {
	for _, g := range l.groups {
		if pause := g.delay(g.name, now).Pause; g.wanted > 0 || pause > 0 {
			all = append(all, Backlog{task, g.name, l.limit, g.wanted, g.held - g.unsent, pause})
		}
	}
	return all
}

// Longest sorts backlogs, and returns up to most of them.
func Longest(all []Backlog, most int) []Backlog {
	slices.SortFunc(all, func(a, b Backlog) int {
		return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), cmp.Compare(a.Task, b.Task), cmp.Compare(a.Group, b.Group))
	})
	return all[:min(len(all), most)]
}

// Pause returns what is left of a group's pause.
func (b *Broker) Pause(name Name, group string) time.Duration {
	l := b.limiterOf(name)
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.desk.groups[group]; g != nil {
		return g.delay(group, b.Now()).Pause
	}
	return 0
}

// Lift ends the pause of a group on all nodes, and reports whether it had one.
func (b *Broker) Lift(name Name, group string) (lifted bool) {
	l := b.limiterOf(name)
	l.change(func() {
		if g := l.desk.groups[group]; g != nil {
			lifted = l.desk.lift(g, b.Now())
		}
	})
	return lifted
}

// LiftAll is Lift for all groups of a task, or of a whole service if name.Task is empty. It returns how many pauses it
// has ended.
func (b *Broker) LiftAll(name Name) (pauses int) {
	now := b.Now()
	b.limitersMu.Lock()
	name = b.presentName(name)
	b.limitersMu.Unlock()
	b.each(func(l *limiter) {
		if l.names[0] != (Name{name.Service, cmp.Or(name.Task, l.names[0].Task)}) {
			return
		}
		for _, g := range l.desk.groups {
			lifted := l.desk.lift(g, now)
			if lifted {
				pauses++
			}
		}
	})
	return pauses
}

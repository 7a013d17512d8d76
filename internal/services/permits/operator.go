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

// Backlogs returns a service's groups with the most waiting tasks. It covers only the tasks for which this node is the
// keeper, which grants their permits.
func (b *Broker) Backlogs(service string, most int) (all []Backlog) {
	now := b.now()
	b.each(func(l *limiter) {
		if l.name.Service != service || l.keeper == nil {
			return
		}
		for _, g := range l.keeper.ledger.groups {
			if pause := g.delay(g.name, now).Pause; g.wanted > 0 || pause > 0 {
				all = append(all, Backlog{l.name.Task, g.name, l.keeper.ledger.limit, g.wanted, g.held, pause})
			}
		}
	})
	return Longest(all, most)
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
		return g.delay(group, b.now()).Pause
	}
	return 0
}

// Lift ends the pause of a group on all nodes, and reports whether it had one.
func (b *Broker) Lift(name Name, group string) (lifted bool) {
	l := b.limiterOf(name)
	l.change(func() {
		if g := l.desk.groups[group]; g != nil {
			lifted = l.desk.lift(g, b.now())
		}
	})
	return lifted
}

// LiftAll is Lift for all groups of a task, or of a whole service if name.Task is empty. It returns how many pauses it
// has ended.
func (b *Broker) LiftAll(name Name) (pauses int) {
	now := b.now()
	b.limitersMu.Lock()
	name = b.presentName(name, nil)
	b.limitersMu.Unlock()
	b.each(func(l *limiter) {
		if l.name != (Name{name.Service, cmp.Or(name.Task, l.name.Task)}) {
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

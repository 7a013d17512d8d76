package permits

import (
	"container/heap"
	"time"

	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/metadata/ring"
)

// longGap is the time between two tries from which the desks are told of it. A new keeper waits out a shorter one.
const longGap = 250 * time.Millisecond

// ledger decides which node gets the next permit of which group. The nodes that want permits of a group take turns, and
// so do the groups that wait for room on a node. A group is listed only while it has tasks or a delay. The zero value is empty.
type ledger struct {
	limit    taskcall.Limit // the strictest one of the nodes that have tasks: they differ during a deploy
	trip     time.Duration  // see chooseTrip
	began    time.Time      // of the first call of grant
	accounts map[ring.NodeID]*account
	groups   map[string]*group
	changed  line[*group] // grant has yet to look at these
	late     line[*share] // and at these, whose tries have missed their slots
	timers   timers
}

// group is the tasks that share one limit.
type group struct {
	schedule
	name         string
	wanted, held int
	turns        line[*share] // those that want a permit, unless they wait in account.crowded
	newest       *share       // that has got the last permit

	lead     time.Duration // see slot.go
	lastSlot time.Time

	due   time.Time // of its timer; zero if it has none
	timer int       // its index in timers
}

// countsTries reports whether the limit may have an AtOnce.
func (l *ledger) countsTries() bool {
	var strictest taskcall.Limit
	for _, a := range l.accounts {
		strictest = strictest.And(a.rule.Limit)
	}
	return strictest.AtOnce > 0 || !strictest.Set()
}

func (l *ledger) full(g *group) bool { return l.limit.AtOnce > 0 && g.held >= l.limit.AtOnce }

// grant hands out all permits that the limit allows now.
func (l *ledger) grant(now time.Time) {
	if l.began.IsZero() {
		l.began = now
	}
	l.chooseLimit()
	l.chooseTrip(now)
	for !l.late.empty() {
		l.renewSlots(l.late.next(), now)
	}
	for len(l.timers) > 0 && !l.timers[0].due.After(now) {
		l.changed.join(heap.Pop(&l.timers).(*group))
	}
	for _, a := range l.accounts {
		l.serveCrowded(a, now)
	}
	for !l.changed.empty() {
		l.serve(l.changed.next(), now)
	}
}

func (l *ledger) chooseLimit() {
	var strictest taskcall.Limit
	for _, a := range l.accounts {
		if len(a.shares) > 0 {
			strictest = strictest.And(a.rule.Limit)
		}
	}
	if !strictest.Set() || strictest == l.limit {
		return
	}
	l.limit = strictest
	for _, g := range l.groups {
		l.changed.join(g)
	}
}

// serveCrowded gives the room on a node to the groups that have waited for it.
func (l *ledger) serveCrowded(a *account, now time.Time) {
	for left := len(a.crowded.places); left > 0 && a.hasRoom(); left-- {
		switch s := a.crowded.next(); {
		case !s.hasRoom():
			a.crowded.join(s)
		case l.full(s.group), l.opens(s.group).After(now):
			l.set(s, s.wanted, s.held)
		default:
			l.permit(s, now)
		}
	}
}

// serve gives g one permit, or has it wait, or forgets it.
func (l *ledger) serve(g *group, now time.Time) {
	idle := g.wanted == 0 && g.held == 0
	opens := l.opens(g)
	if g.wanted == 0 { // it is remembered until its last slot is a gap ago
		opens = l.nextSlot(g)
	}
	switch {
	case opens.After(now):
		l.timers.set(g, opens)
	case idle:
		l.timers.cancel(g)
		remove(&l.groups, g.name)
	case !l.full(g) && !g.turns.empty():
		s := g.turns.next()
		if s.hasRoom() {
			l.permit(s, now)
		} else {
			s.account.crowded.join(s)
			l.changed.join(g)
		}
	}
}

func (l *ledger) permit(s *share, now time.Time) {
	g := s.group
	if l.limit.PerSecond > 0 {
		s.timings = append(s.timings, l.takeSlot(g, now))
	}
	g.newest = s
	s.unsent++
	s.account.granted.join(s)
	l.set(s, s.wanted-1, s.held+1)
}

// announce has all desks told of g's delay.
func (l *ledger) announce(g *group) {
	for _, a := range l.accounts {
		if a.state != absent {
			a.delayed.join(g.name)
		}
	}
}

// set changes the counts of a share, and with them its sums and its place in line.
func (l *ledger) set(s *share, wanted, held int) {
	g, a := s.group, s.account
	g.wanted += wanted - s.wanted
	g.held += held - s.held
	a.held += held - s.held
	s.wanted = wanted
	s.held = held
	switch {
	case wanted == 0 || a.state != current:
		g.turns.leave(s)
		a.crowded.leave(s)
	case !a.crowded.has(s):
		g.turns.join(s)
	}
	if wanted == 0 && held == 0 {
		remove(&a.shares, g.name)
	}
	l.changed.join(g)
}

// timers is a heap of the groups that have a delay.
type timers []*group

func (t *timers) set(g *group, due time.Time) {
	t.cancel(g)
	g.due = due
	heap.Push(t, g)
}

func (t *timers) cancel(g *group) {
	if !g.due.IsZero() {
		heap.Remove(t, g.timer)
	}
}

func (t *timers) Len() int { return len(*t) }

func (t *timers) Less(i, j int) bool { return (*t)[i].due.Before((*t)[j].due) }

func (t *timers) Swap(i, j int) {
	all := *t
	all[i], all[j] = all[j], all[i]
	all[i].timer = i
	all[j].timer = j
}

func (t *timers) Push(v any) {
	g := v.(*group)
	g.timer = len(*t)
	*t = append(*t, g)
}

func (t *timers) Pop() any {
	last := len(*t) - 1
	g := (*t)[last]
	g.due = time.Time{}
	(*t)[last] = nil
	*t = (*t)[:last]
	if last == 0 {
		*t = nil
	}
	return g
}

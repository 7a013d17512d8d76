package permits

import (
	"container/heap"
	"time"

	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/metadata/ring"
)

// longGap divides slow rates from fast ones, by the interval between two tries. From this interval on, the time of a
// group's next try is stored and told to the desks, so that a new keeper knows it. Under a faster rate, a new keeper
// simply waits for one interval.
const longGap = 250 * time.Millisecond

// Ledger is the keeper's scheduler: it decides which node gets the next permit of which group.
//
// A permit needs room under the group's Limit.AtOnce, a start time under its rate and pause, and room on the node under
// Rule.OnNode. In a single queue, a request that lacks one of these would block all behind it, and scanning all groups
// after each report is too slow with a group for each tenant. So whatever waits is filed under what it waits for. A
// group that waits for a time is in timers. A share (one node's demand in one group) that waits for room on its node is
// in account.crowded, and any other in group.rotation. Both are served round-robin, but see nextShare. The
// invariants are:
//   - A share is in at most one of those two queues, and only while it wants permits and its node's counts are current.
//   - The counts of a group and of an account are the sums of their shares. Only set changes them.
//   - A group is in memory only while it has tasks or a delay.
//
// It does no I/O and reads no clock. The zero value is empty.
type Ledger struct {
	limit    taskcall.Limit // the strictest limit among the nodes that have tasks; they may differ during a deploy
	trip     time.Duration  // the longest round trip to a node that has tasks: see chooseTrip
	began    time.Time      // no slot of an earlier keeper is later; if zero, Grant sets it
	accounts map[ring.NodeID]*Account
	groups   map[string]*group
	changed  line[*group] // the groups that grant must examine again
	late     line[*share] // the shares whose tries have missed their start times, and need new ones
	timers   timers

	recorded map[string]int // how many records each group has in the home
	delayed  func(*group)   // is told when a group's pause or slow rate changes; may be nil
	caller   *Account       // set by grantDuringSync, for nextShare
}

// group is the tasks that share one limit.
type group struct {
	schedule
	name         string
	wanted, held int
	unsent       int          // how many of the held permits are granted, but not yet sent or recorded
	rotation     line[*share] // the shares that want a permit, in round-robin order, except those in account.crowded
	passed       int          // how often nextShare has passed over the first of rotation
	newest       *share       // the share that has got the group's latest permit

	lead     time.Duration // how long before its start time a permit is granted: see slot.go
	lastSlot time.Time

	due   time.Time // when the group's timer fires; zero if it has none
	timer int       // its index in timers
}

// full reports whether g may get no further permit. Its records enforce the limit. The desks' counts add the tries of nodes
// whose release declares no Limit.AtOnce, which have none.
func (l *Ledger) full(g *group) bool {
	return l.limit.AtOnce > 0 && max(l.recorded[g.name]+g.unsent, g.held) >= l.limit.AtOnce
}

// countRecords notes that a group has got or lost records.
func (l *Ledger) countRecords(group string, change int) {
	put(&l.recorded, group, l.recorded[group]+change)
	if l.recorded[group] == 0 {
		remove(&l.recorded, group)
	}
	if g := l.groups[group]; g != nil {
		l.changed.join(g)
	}
}

// NextTimer returns when a pause ends or a rate allows a permit; false if no group waits for a time.
func (l *Ledger) NextTimer() (due time.Time, ok bool) {
	if len(l.timers) == 0 {
		return due, false
	}
	return l.timers[0].due, true
}

// Active reports whether any group has tasks or a delay.
func (l *Ledger) Active() bool { return len(l.groups) > 0 }

// Grant hands out all permits that the limit allows now.
func (l *Ledger) Grant(now time.Time) {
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

// grantDuringSync is Grant while caller waits for a reply.
func (l *Ledger) grantDuringSync(caller *Account, now time.Time) {
	l.caller = caller
	l.Grant(now)
	l.caller = nil
}

func (l *Ledger) chooseLimit() {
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

// serveCrowded grants permits to the groups that were waiting only because a node ran too many tries, as far as that
// node has room now.
func (l *Ledger) serveCrowded(a *Account, now time.Time) {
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

// serve grants g one permit if it can. It sets a timer instead if g is paused or must wait for its rate, and forgets g
// if it is idle.
func (l *Ledger) serve(g *group, now time.Time) {
	idle := g.wanted == 0 && g.held == 0
	opens := l.opens(g)
	if g.wanted == 0 { // keep g until its rate allows another try, or a new task could start too soon
		opens = l.nextSlot(g)
	}
	switch {
	case opens.After(now):
		l.timers.set(g, opens)
	case idle:
		l.timers.cancel(g)
		remove(&l.groups, g.name)
	case !l.full(g) && !g.rotation.empty():
		s := l.nextShare(g)
		if s.hasRoom() {
			l.permit(s, now)
		} else {
			s.account.crowded.join(s)
			l.changed.join(g)
		}
	}
}

// nextShare takes the share whose turn it is out of g's rotation.
//
// A permit for the caller is committed with the release that has freed it. One for another desk needs a nudge and a second
// commit, and is unused meanwhile. So the caller goes first while it holds fewer permits than each other desk that waits.
// Under a rate it does not, since it would then get more than its share of the start times.
//
// The first in line is passed over at most Limit.AtOnce times. Otherwise a desk whose permits serve long tries would start
// none of its other tasks while the caller has a backlog.
func (l *Ledger) nextShare(g *group) *share {
	if l.caller != nil && l.limit.PerSecond == 0 && g.passed < l.limit.AtOnce {
		if s := l.caller.shares[g.name]; g.rotation.has(s) && s != g.rotation.first() && s.holdsFewest() {
			g.passed++
			g.rotation.leave(s)
			return s
		}
	}
	g.passed = 0
	return g.rotation.next()
}

func (s *share) holdsFewest() bool {
	for other := range s.group.rotation.places {
		if other != s && other.held <= s.held {
			return false
		}
	}
	return true
}

func (l *Ledger) permit(s *share, now time.Time) {
	g := s.group
	if l.limit.PerSecond > 0 {
		s.timings = append(s.timings, l.takeSlot(g, now))
	}
	g.newest = s
	s.addUnsent(1)
	s.account.granted.join(s)
	l.set(s, s.wanted-1, s.held+1)
}

// announce queues g's pause and next start time for the next update to each node that answers.
func (l *Ledger) announce(g *group) {
	if l.delayed != nil {
		l.delayed(g)
	}
	for _, a := range l.accounts {
		if a.state != absent {
			a.delayed.join(g.name)
		}
	}
}

// set changes the counts of a share. It also updates the totals of its group and its account, and queues or dequeues
// the share according to whether it may get a permit.
func (l *Ledger) set(s *share, wanted, held int) {
	g, a := s.group, s.account
	g.wanted += wanted - s.wanted
	g.held += held - s.held
	a.held += held - s.held
	s.wanted = wanted
	s.held = held
	switch {
	case wanted == 0 || a.state != current:
		g.rotation.leave(s)
		a.crowded.leave(s)
	case !a.crowded.has(s):
		g.rotation.join(s)
	}
	if wanted == 0 && held == 0 {
		remove(&a.shares, g.name)
	}
	l.changed.join(g)
}

// timers is a heap of the groups that wait for a pause to end or for their rate, the earliest first.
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

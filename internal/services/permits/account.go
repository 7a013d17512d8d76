package permits

import (
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// Account is the keeper's record of one node: the permits that the node's desk wants and holds, and what the keeper has
// yet to send it.
type Account struct {
	state  accountState
	rule   Rule
	held   int
	unsent int
	shares map[string]*share // by group

	shortestTrip
	busy time.Time // when the node last wanted or held a permit

	crowded line[*share] // shares that were next for a permit while the node was at Rule.OnNode or its reserve
	granted line[*share] // shares with grants to send in the next update
	delayed line[string] // groups whose delay is to be sent in the next update
}

// accountState says whether an account's counts are up to date. Whatever the state, the permits that the account holds
// count against the limit.
type accountState uint8

const (
	absent    accountState = iota // the desk has not answered yet, or a message was lost
	reporting                     // the desk is reporting all its groups, and further reports will follow
	current                       // the desk has reported all its groups, and may get permits
)

// share counts the permits of one group that one node wants and holds.
type share struct {
	group        *group
	account      *Account
	wanted, held int
	unsent       int  // how many of the held permits are granted, but not yet sent to the desk
	doubted      bool // the desk has not confirmed these counts since the account was suspended

	timings []timing // the start times of the unsent permits, if the limit has a rate
	late    int      // how many held permits have missed their start time, and need a new one
	renewed []timing // new start times for the late permits, not yet sent
}

// hasRoom reports whether the node may run one more try of the share's group. The last Reserve of the node's OnNode
// places go only to a group that holds fewer places than are still free. So a group whose tries hang cannot take them
// all.
func (s *share) hasRoom() bool {
	if !s.account.hasRoom() {
		return false
	}
	rule := s.account.rule
	free := rule.OnNode - s.account.held
	return free > rule.Reserve || s.held < free
}

func (s *share) addUnsent(n int) {
	s.unsent += n
	s.group.unsent += n
	s.account.unsent += n
}

func (a *Account) hasRoom() bool { return a.held < a.rule.OnNode && a.unsent < permitsPerMessage }

// HasNews reports whether the next update would have grants or delays.
func (a *Account) HasNews() bool { return !a.granted.empty() || !a.delayed.empty() }

// Account returns the account of a node, which it adds if need be.
func (l *Ledger) Account(node ring.NodeID) *Account {
	if l.accounts[node] == nil {
		put(&l.accounts, node, new(Account))
	}
	return l.accounts[node]
}

func (l *Ledger) group(name string) *group {
	if l.groups[name] == nil {
		put(&l.groups, name, &group{name: name})
	}
	return l.groups[name]
}

func (l *Ledger) share(a *Account, name string) *share {
	if a.shares[name] == nil {
		put(&a.shares, name, &share{group: l.group(name), account: a})
	}
	return a.shares[name]
}

// NextUpdate builds the next message for a desk, from its unsent grants and delays. The next report that is taken
// must include its grants.
func (l *Ledger) NextUpdate(a *Account, now time.Time) *Update {
	u := &Update{Survey: a.state == absent}
	for !a.granted.empty() && len(u.Grants) < groupsPerMessage {
		s := a.granted.next()
		u.Grants = append(u.Grants, grant{Group: s.group.name, Permits: s.unsent, Timings: send(s.timings, now), Renewed: send(s.renewed, now)})
		s.timings = nil
		s.renewed = nil
		s.late = 0
		s.addUnsent(-s.unsent)
	}
	for !a.delayed.empty() && len(u.Delays) < groupsPerMessage {
		d := delay{Group: a.delayed.next()}
		if g := l.groups[d.Group]; g != nil {
			d = g.delay(g.name, now)
		}
		u.Delays = append(u.Delays, d)
	}
	return u
}

// TakeReport replaces the counts of the groups that a desk has reported.
func (l *Ledger) TakeReport(a *Account, r *Report, now time.Time) {
	a.rule = r.Rule
	if r.Survey {
		l.Suspend(a)
		a.state = reporting
		for _, g := range l.groups {
			if g.opens().After(now) {
				a.delayed.join(g.name)
			}
		}
	}
	for _, u := range r.Groups {
		s := l.share(a, u.Group)
		s.doubted = false
		s.late = u.Late
		if s.late > 0 {
			l.late.join(s)
		}
		l.reschedule(s, u, now)
		l.set(s, max(u.Wanted-s.unsent, 0), u.Held+s.unsent)
	}
	if a.state != reporting || r.More {
		return
	}
	a.state = current
	for _, s := range a.shares {
		if s.doubted {
			l.set(s, 0, 0)
		} else {
			l.set(s, s.wanted, s.held)
		}
	}
}

// reschedule adjusts when a group gets its next permit, according to a node's report: a task's RetryAfter has paused the
// group, an operator has ended that pause, a try has started late, or a permit was not used.
func (l *Ledger) reschedule(s *share, u usage, now time.Time) {
	g := s.group
	if u.Lifted {
		g.pausedUntil = now
	}
	if u.Pause > 0 {
		g.pausedUntil = later(g.pausedUntil, now.Add(u.Pause))
	}
	g.lead = max(g.lead, min(u.Took, maxLead))
	// Under a slow rate, the start time of an unused permit is given out again, so that cancelled tasks do not use up
	// the rate. That is safe only for the group's newest permit: otherwise the next try could start too close to one
	// that was granted since.
	newestIsUnused := u.Unused > 0 && g.newest == s && s.unsent == 0
	if newestIsUnused && l.gap() >= longGap {
		g.nextTry = g.lastSlot
		l.announce(g)
	}
	if u.Gap > 0 {
		g.nextTry = later(g.nextTry, now.Add(u.Gap))
	}
	if u.Lifted || u.Pause > 0 || u.Gap > 0 {
		l.announce(g)
	}
}

// Suspend stops all grants to a desk until it has reported all its groups again. The permits that were sent to it still
// count as held, since it may be using them.
func (l *Ledger) Suspend(a *Account) {
	a.state = absent
	a.granted = line[*share]{}
	a.delayed = line[string]{}
	for _, s := range a.shares {
		l.set(s, 0, s.held-s.unsent)
		s.addUnsent(-s.unsent)
		s.timings = nil
		s.renewed = nil
		s.late = 0
		s.doubted = true
	}
}

// WriteOff forgets the counts of a node that is silent. Its records still count.
func (l *Ledger) WriteOff(a *Account) {
	l.Suspend(a)
	for _, s := range a.shares {
		l.set(s, 0, 0)
	}
}

package permits

import (
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// account is the keeper's record of one node: the permits that the node's desk wants and holds, and what the keeper has
// yet to send it.
type account struct {
	state  accountState
	rule   Rule
	held   int
	shares map[string]*share // by group

	trip     time.Duration // the shortest round trip of an update to the desk and its report
	measured time.Time     // when the latest round trip ended
	busy     time.Time     // when the node last wanted or held a permit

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
	account      *account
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
	rule := s.account.rule
	free := rule.OnNode - s.account.held
	return free > rule.Reserve || s.held < free
}

func (a *account) hasRoom() bool { return a.held < a.rule.OnNode }

func (a *account) hasNews() bool { return !a.granted.empty() || !a.delayed.empty() }

func (l *ledger) account(node ring.NodeID) *account {
	if l.accounts[node] == nil {
		put(&l.accounts, node, new(account))
	}
	return l.accounts[node]
}

func (l *ledger) share(a *account, name string) *share {
	if l.groups[name] == nil {
		put(&l.groups, name, &group{name: name})
	}
	if a.shares[name] == nil {
		put(&a.shares, name, &share{group: l.groups[name], account: a})
	}
	return a.shares[name]
}

// nextUpdate builds the next message for a desk, from its unsent grants and delays. The caller must then call
// takeReport with the desk's reply, or suspend if there is none.
func (l *ledger) nextUpdate(a *account, now time.Time) *update {
	u := &update{Survey: a.state == absent}
	for !a.granted.empty() && len(u.Grants) < groupsPerMessage {
		s := a.granted.next()
		u.Grants = append(u.Grants, grant{Group: s.group.name, Permits: s.unsent, Timings: send(s.timings, now), Renewed: send(s.renewed, now)})
		s.timings = nil
		s.renewed = nil
		s.late = 0
		s.unsent = 0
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

func (l *ledger) takeReport(a *account, r *report, now time.Time) {
	a.rule = r.Rule
	if r.Survey {
		l.suspend(a)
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
func (l *ledger) reschedule(s *share, u usage, now time.Time) {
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
	}
	if u.Gap > 0 {
		g.nextTry = later(g.nextTry, now.Add(u.Gap))
	}
	if u.Lifted || u.Pause > 0 || u.Gap > 0 {
		l.announce(g)
	}
}

// suspend stops all grants to a desk until it has reported all its groups again. The permits that were sent to it still
// count as held, since it may be using them.
func (l *ledger) suspend(a *account) {
	a.state = absent
	a.granted = line[*share]{}
	a.delayed = line[string]{}
	for _, s := range a.shares {
		l.set(s, 0, s.held-s.unsent)
		s.unsent = 0
		s.timings = nil
		s.renewed = nil
		s.late = 0
		s.doubted = true
	}
}

// writeOff frees the permits of a node that is lost.
func (l *ledger) writeOff(a *account) {
	l.suspend(a)
	for _, s := range a.shares {
		l.set(s, 0, 0)
	}
}

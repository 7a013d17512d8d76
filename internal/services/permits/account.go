package permits

import (
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// account is what a ledger knows of one desk.
type account struct {
	state  accountState
	rule   Rule
	held   int
	shares map[string]*share // by group

	trip     time.Duration // the shortest of an update and its report
	measured time.Time     // when the last one has ended
	busy     time.Time     // when it last had shares

	crowded line[*share] // those whose turn has come while the node had no room
	granted line[*share] // for the next update
	delayed line[string] // likewise
}

// accountState says whether the counts of an account are right. In each state its permits count against the limit.
type accountState uint8

const (
	absent    accountState = iota // the desk has not answered yet, or a message was lost
	reporting                     // it has listed some of its groups
	current                       // it has listed all, and may get permits
)

// share is the part that one desk has in a group.
type share struct {
	group        *group
	account      *account
	wanted, held int
	unsent       int  // of held
	doubted      bool // the desk has not listed it since it was absent

	timings []timing // of the unsent ones, if the limit has a rate
	late    int      // of held: the tries that wait for a new slot
	renewed []timing // unsent slots for those
}

// hasRoom reports whether the group may have another place on the node. It gets one of the reserve only while it has fewer
// places than are free, so groups that hang leave some to the others.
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

// nextUpdate returns what a desk has yet to be told. Either takeReport or suspend must follow.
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

// reschedule takes over what a desk says about the time of a group's next permit.
func (l *ledger) reschedule(s *share, u usage, now time.Time) {
	g := s.group
	if u.Lifted {
		g.pausedUntil = now
	}
	if u.Pause > 0 {
		g.pausedUntil = later(g.pausedUntil, now.Add(u.Pause))
	}
	g.lead = max(g.lead, min(u.Took, maxLead))
	// Cancelled tasks must not use up a slow rate. But once a later permit is on its way, the next must keep its distance
	// from that.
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

// suspend grants a desk nothing until it has listed its groups again. It may be using all permits that were sent to it.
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

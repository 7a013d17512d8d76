package permits

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
)

// model is a ledger and its desks, with a clock and messages that a test moves by hand.
type model struct {
	now    time.Time
	ledger Ledger
	sites  []*site
}

// site is a node with one partition.
type site struct {
	desk
	id        ring.NodeID
	partition customer
	running   []*holding
}

func newModel(nodes int, rule Rule) *model {
	m := &model{now: time.Unix(1e9, 0)}
	for i := range nodes {
		m.sites = append(m.sites, &site{desk: desk{rule: rule}, id: ring.NodeID(fmt.Sprint(i))})
	}
	return m
}

func (s *site) answer(u *Update, now time.Time) *Report {
	s.apply(u, now, func(*holding) {})
	return s.report(u.Survey, now)
}

func (m *model) exchange() {
	for _, s := range m.sites {
		a := m.ledger.Account(s.id)
		for a.state != current || a.HasNews() || !s.changed.empty() {
			m.ledger.TakeReport(a, s.answer(m.ledger.NextUpdate(a, m.now), m.now), m.now)
		}
	}
}

func (m *model) grant() {
	m.exchange()
	m.ledger.Grant(m.now)
	m.exchange()
}

// round grants permits and starts their tries. It returns the node and the group of each.
func (m *model) round() (started []string) {
	m.grant()
	for _, s := range m.sites {
		started = append(started, s.start()...)
	}
	return started
}

func (s *site) start() (started []string) {
	for !s.partition.served.empty() {
		h := s.take(&s.partition)
		s.running = append(s.running, h)
		started = append(started, string(s.id)+h.group.name)
	}
	return started
}

func (s *site) finish() {
	for _, h := range s.running {
		s.release(h)
	}
	s.running = nil
}

func (s *site) wait(group string, tasks int) { s.want(&s.partition, group, tasks) }

func (m *model) wantRounds(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	for range want {
		got = append(got, m.round()...)
		for _, s := range m.sites {
			s.finish()
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("started %q, want %q", got, want)
	}
}

func TestNodesAreServedRoundRobin(t *testing.T) {
	m := newModel(2, Rule{Limit: taskcall.Limit{AtOnce: 1}, OnNode: 10})
	m.sites[0].wait("a", 1000)
	m.sites[1].wait("a", 2)
	m.wantRounds(t, "0a", "1a", "0a", "1a", "0a", "0a")
}

// Only the first node's tries end, one at a time. The others' hang.
func TestCallerGetsItsPermitBackAndStarvesNobody(t *testing.T) {
	m := newModel(3, Rule{Limit: taskcall.Limit{AtOnce: 6}, OnNode: 10})
	caller := m.sites[0]
	endTries := func(n int) (started []string) {
		for range n {
			caller.release(caller.running[0])
			caller.running = caller.running[1:]
			m.exchange()
			m.ledger.grantDuringSync(m.ledger.Account(caller.id), m.now)
			started = append(started, m.round()...)
		}
		return started
	}
	caller.wait("a", 100)
	m.sites[1].wait("a", 100)
	m.round()
	if got, want := endTries(3), []string{"0a", "0a", "0a"}; !slices.Equal(got, want) {
		t.Errorf("of two nodes with equal shares, %q have started, want %q", got, want)
	}
	m.sites[2].wait("a", 100)
	if got := endTries(3); !slices.Contains(got, "2a") {
		t.Errorf("a node without permits waits while %q start", got)
	}
}

func TestGroupsAreServedRoundRobinOnAFullNode(t *testing.T) {
	m := newModel(1, Rule{Limit: taskcall.Limit{AtOnce: 5}, OnNode: 1})
	m.exchange()
	m.sites[0].wait("a", 1000)
	m.sites[0].wait("b", 2)
	m.sites[0].wait("c", 1)
	m.wantRounds(t, "0a", "0b", "0c", "0a", "0b", "0a", "0a")
}

func TestStricterLimitHoldsDuringADeploy(t *testing.T) {
	m := newModel(2, Rule{Limit: taskcall.Limit{AtOnce: 9}, OnNode: 10})
	m.sites[1].rule.AtOnce = 1
	m.sites[0].wait("a", 100)
	m.sites[1].wait("a", 100)
	m.wantRounds(t, "0a", "1a")
}

func TestLateTimersCostNoRateAndMakeNoBurst(t *testing.T) {
	r := testenv.Rand(t)
	m := newModel(1, Rule{Limit: taskcall.Limit{PerSecond: 100}, OnNode: 1e6})
	m.sites[0].wait("a", 1e6)
	var starts []time.Time
	for end := m.now.Add(10 * time.Second); m.now.Before(end); {
		starts = append(starts, slices.Repeat([]time.Time{m.now}, len(m.round()))...)
		m.now = m.now.Add(time.Duration(r.Int64N(int64(catchUp))))
	}
	if len(starts) < 970 {
		t.Errorf("%d tries in ten seconds", len(starts))
	}
	for i := 100; i < len(starts); i++ {
		if d := starts[i].Sub(starts[i-100]); d < time.Second {
			t.Fatalf("101 tries in %v", d)
		}
	}
}

func TestStalledPartitionGathersFewPermits(t *testing.T) {
	m := newModel(1, Rule{Limit: taskcall.Limit{PerSecond: 100}, OnNode: 1e6})
	m.sites[0].wait("a", 1000)
	for range 500 {
		m.now = m.now.Add(10 * time.Millisecond)
		m.grant()
	}
	if n := len(m.round()); n > 12 {
		t.Errorf("%d tries start at once", n)
	}
	if n := len(m.round()); n != 2 {
		t.Errorf("%d permits follow, want the two whose slots are within %v", n, catchUp)
	}
}

func TestLostMessagesNeitherExceedNorLeakPermits(t *testing.T) {
	r := testenv.Rand(t)
	m := newModel(3, Rule{Limit: taskcall.Limit{AtOnce: 3}, OnNode: 10})
	updates, reports := make(map[*site]*Update), make(map[*site]*Report)
	for range 20000 {
		s := m.sites[r.IntN(3)]
		a := m.ledger.Account(s.id)
		switch action := r.IntN(12); {
		case action == 0:
			s.wait("a", r.IntN(6))
		case action == 1:
			s.start()
		case action == 2:
			s.finish()
		case action == 3:
			m.ledger.Suspend(a)
			updates[s], reports[s] = nil, nil
		case reports[s] != nil:
			m.ledger.TakeReport(a, reports[s], m.now)
			updates[s], reports[s] = nil, nil
		case updates[s] != nil:
			reports[s] = s.answer(updates[s], m.now)
		default:
			updates[s] = m.ledger.NextUpdate(a, m.now)
		}
		m.ledger.Grant(m.now)
		if held := len(m.sites[0].held.all()) + len(m.sites[1].held.all()) + len(m.sites[2].held.all()); held > 3 {
			t.Fatalf("%d permits are out", held)
		}
	}
	for _, s := range m.sites {
		m.ledger.Suspend(m.ledger.Account(s.id))
		s.finish()
		s.wait("a", 10)
	}
	if started := m.round(); len(started) != 3 {
		t.Errorf("started %q", started)
	}
}

func TestIdleGroupsAreForgotten(t *testing.T) {
	groups := testenv.Count(t, 3*groupsPerMessage)
	m := newModel(2, Rule{Limit: taskcall.Limit{AtOnce: 1, PerSecond: 1}, OnNode: groups})
	for i := range groups {
		m.sites[0].wait(fmt.Sprint(i), 1)
	}
	if n := len(m.round()); n != groups {
		t.Fatalf("%d of %d groups have started", n, groups)
	}
	m.sites[0].finish()
	m.now = m.now.Add(2 * time.Second)
	m.round()
	for _, s := range m.sites {
		s.sweep(m.now)
		if s.groups != nil || s.partition.demands != nil || m.ledger.Account(s.id).shares != nil {
			t.Errorf("groups of node %s are left", s.id)
		}
	}
	if m.ledger.groups != nil || m.ledger.timers != nil {
		t.Errorf("the ledger has %d groups and %d timers", len(m.ledger.groups), len(m.ledger.timers))
	}
}

func TestOnlyTheLatestPermitGivesItsTimeBack(t *testing.T) {
	for name, c := range map[string]struct{ later, want int }{"no later one": {-1, 1}, "same node": {0, 0}, "other node": {1, 0}} {
		m := newModel(3, Rule{Limit: taskcall.Limit{PerSecond: 1}, OnNode: 10})
		var canceled customer
		m.sites[0].want(&canceled, "a", 1)
		m.grant()
		if c.later >= 0 {
			m.now = m.now.Add(m.ledger.gap())
			m.sites[c.later].wait("a", 1)
			m.wantRounds(t, fmt.Sprint(c.later, "a"))
		}
		m.sites[2].wait("a", 1)
		m.grant()
		m.sites[0].want(&canceled, "a", 0)
		if started := m.round(); len(started) != c.want {
			t.Errorf("%s: started %q, want %d", name, started, c.want)
		}
	}
}

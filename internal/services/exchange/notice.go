package exchange

import (
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	// tickTime is how often a node repeats its notices, while it has workers or stand-ins.
	tickTime = 2 * time.Second
	// demandTime is how long a member's demand counts without another notice.
	demandTime = 3 * tickTime
	// lostTime is how long a lost poll is remembered. No take for it is under way for that long.
	lostTime = time.Minute
	// maxLost bounds the lost polls that a node remembers, and those that it has yet to tell a member of. The tries of a
	// further one fail like those of a dead worker.
	maxLost = 4096
)

// member is what this node knows of one node's exchange, and what it has yet to send there.
type member struct {
	id      ring.NodeID
	demand  demand
	heardAt time.Time // when demand came

	vacancies vacancies

	stocks map[Kind]*stock
	boot   string // boot and number identify the supply that stocks come from
	number uint64

	offered    map[Kind]bool // the kinds in the last supply that it was sent
	owed       bool          // a notice is to be sent
	owedDemand bool          // with this node's demand
	owedLost   []string
	sending    bool
}

// member returns the entry of a node, which it adds if need be. mu is held.
func (x *Exchange) member(id ring.NodeID) *member {
	if x.members[id] == nil {
		x.members[id] = &member{id: id, stocks: make(map[Kind]*stock)}
	}
	return x.members[id]
}

// notice tells a member what has changed.
type notice struct {
	From   ring.NodeID `json:"from"`
	Supply *supply     `json:"supply"`
	Demand *demand     `json:"demand,omitempty"` // nil if the last one stands
	Lost   []string    `json:"lost,omitempty"`   // see lose

	Vacancies vacancies `json:"vacancies,omitzero"`
}

// supply is all of a node's waiting stand-ins that the receiver's workers want. Supplies overtake each other, since some
// travel in the replies to takes, so they are numbered.
type supply struct {
	Boot   string  `json:"boot"`
	Number uint64  `json:"number"`
	Counts []count `json:"counts,omitempty"`
}

type count struct {
	Kind
	Tries int `json:"tries"`
}

// supplyFor returns the supply to send to m. mu is held.
func (x *Exchange) supplyFor(m *member) *supply {
	x.notices++
	s := &supply{Boot: x.boot, Number: x.notices}
	m.offered = make(map[Kind]bool)
	for kind, l := range x.lines {
		if m.demand.wants(kind) {
			s.Counts = append(s.Counts, count{kind, l.Len()})
			m.offered[kind] = true
		}
	}
	return s
}

// takeSupply replaces what is known of m's stand-ins. mu is held.
func (x *Exchange) takeSupply(m *member, s *supply) {
	if s == nil || s.Boot == m.boot && s.Number < m.number {
		return
	}
	m.boot = s.Boot
	m.number = s.Number
	for _, st := range m.stocks {
		st.tries = 0
	}
	for _, c := range s.Counts {
		x.setStock(m, c.Kind, c.Tries)
	}
	maps.DeleteFunc(m.stocks, func(_ Kind, st *stock) bool { return st.tries == 0 })
	x.dispatch(m)
}

// announceSupply notifies the members that want a kind that stand-ins of it wait here. One that knows already will send a take
// as soon as it has a poll, and the reply brings it up to date. mu is held.
func (x *Exchange) announceSupply(kind Kind) {
	for _, m := range x.members {
		if m != x.self && !m.offered[kind] && m.demand.wants(kind) {
			x.notify(m)
		}
	}
}

// announceDemand sends all members this node's demand. mu is held.
func (x *Exchange) announceDemand() {
	for _, id := range x.cfg.Others() {
		m := x.member(id)
		m.owedDemand = true
		x.notify(m)
	}
}

// lose ends the tries of polls or takes whose replies reach no worker, on all nodes. ids are from lostID.
func (x *Exchange) lose(ids ...string) {
	if len(ids) == 0 {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.noteLost(ids)
	for _, id := range x.cfg.Others() {
		m := x.member(id)
		if len(m.owedLost) < maxLost {
			m.owedLost = append(m.owedLost, ids...)
		}
		x.notify(m)
	}
}

// lostID keeps a worker of one service from naming the polls of another.
func lostID(service, id string) string { return service + "\n" + id }

// noteLost is this node's share of lose. mu is held.
func (x *Exchange) noteLost(ids []string) {
	if len(ids) == 0 {
		return
	}
	for _, id := range ids {
		if len(x.lost) < maxLost {
			x.lost[id] = time.Now()
		}
	}
	for _, s := range x.running {
		if s.take != nil && !s.hasReported && x.isLost(s.take.take) {
			s.end(Ending{How: Undelivered})
		}
	}
}

func (x *Exchange) isLost(t *take) bool {
	_, lostPoll := x.lost[t.Poll]
	_, lostTake := x.lost[t.ID]
	return lostPoll || lostTake
}

// notify sends m a notice. Only one is under way at a time, and the next has all that has changed meanwhile. mu is held.
func (x *Exchange) notify(m *member) {
	m.owed = true
	if !m.sending {
		m.sending = x.goroutines.Go(func() { x.sendNotices(m) })
	}
}

func (x *Exchange) sendNotices(m *member) {
	for n := x.nextNotice(m); n != nil; n = x.nextNotice(m) {
		_, err := x.call(x.ctx, m.id, &Request{Notice: n}, 0)
		if err == nil {
			continue
		}
		x.cfg.Logger.Debug("notice about workers not sent", "peer", m.id, "err", err)
		x.mu.Lock()
		m.owedLost = append(m.owedLost, n.Lost[:min(len(n.Lost), maxLost)]...) // the next tick repeats the rest anyway
		x.mu.Unlock()
	}
}

// nextNotice returns nil if m is owed none.
func (x *Exchange) nextNotice(m *member) *notice {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !m.owed || x.ctx.Err() != nil {
		m.sending = false
		return nil
	}
	n := &notice{From: x.cfg.Self, Supply: x.supplyFor(m), Lost: m.owedLost, Vacancies: x.self.vacancies}
	if m.owedDemand {
		n.Demand = new(x.self.demand)
	}
	m.owed = false
	m.owedDemand = false
	m.owedLost = nil
	return n
}

func (x *Exchange) takeNotice(n *notice) {
	x.startTicking()
	x.mu.Lock()
	m := x.member(n.From)
	changed := n.Demand != nil && !m.demand.equal(n.Demand)
	if n.Demand != nil {
		m.demand = *n.Demand
		m.heardAt = time.Now()
	}
	restarted := n.Supply != nil && n.Supply.Boot != m.boot
	if restarted && !x.self.demand.empty() {
		m.owedDemand = true
		x.notify(m)
	}
	if (changed || restarted) && len(x.lines) > 0 {
		x.notify(m)
	}
	changed = changed || !sameWants(m.vacancies.Free, n.Vacancies.Free)
	m.vacancies = n.Vacancies
	x.noteLost(n.Lost)
	x.takeSupply(m, n.Supply)
	x.mu.Unlock()
	if changed {
		x.cfg.Host().WakeDeferred()
	}
}

func (x *Exchange) startTicking() {
	x.ticking.Do(func() {
		x.goroutines.Go(func() {
			for system.Sleep(x.ctx, tickTime) {
				x.tick()
			}
		})
	})
}

// tick forgets what is out of date, and repeats the notices, of which some may have been lost.
func (x *Exchange) tick() {
	others := x.cfg.Others()
	x.mu.Lock()
	defer x.mu.Unlock()
	hadDemand := !x.self.demand.empty()
	x.self.demand = x.ownDemand()
	if hadDemand || !x.self.demand.empty() {
		x.announceDemand()
	}
	maps.DeleteFunc(x.lost, func(_ string, since time.Time) bool { return time.Since(since) > lostTime })
	maps.DeleteFunc(x.sequels, func(_ uint64, s sequel) bool { return s.state == ended && time.Now().After(s.lentUntil) })
	for id, m := range x.members {
		m.owedLost = slices.DeleteFunc(m.owedLost, func(id string) bool { return x.lost[id].IsZero() })
		if m != x.self && time.Since(m.heardAt) > x.cfg.Stretch(demandTime) {
			m.demand = demand{}
		}
		switch {
		case m == x.self:
		case !slices.Contains(others, id):
			delete(x.members, id)
		case len(m.owedLost) > 0, len(x.lines) > 0 && len(m.demand.Wants) > 0:
			x.notify(m)
		}
	}
}

package consensus

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// The modelled service is a counter. An entry's Time holds the counter's new value and the number
// of the call, so entries are distinct and, as with records, the later one wins.
const callBits = 20

func valueAt(t uint64) uint64 { return t >> callBits }

// padding is the data of all entries. Its length alone matters.
var padding = make([]byte, windowBytes)

// node drives a Replica as the package comment asks of a host.
type node struct {
	w       *world
	id      ring.NodeID
	percent time.Duration // the rate of its clock

	// These survive a crash.
	disk    State
	records uint64 // the time of the newest entry applied
	pinned  uint64 // it never starts with an older gen
	sealed  bool   // its slot is moving away
	arrival *arrival

	r       *Replica // nil while it is down
	born    time.Duration
	gen     uint64
	saves   []pendingSave
	leading uint64 // the term of its waiters
	waiters []waiter
	copied  *snapshot

	isolated, diskFull, diskSlow bool
}

type pendingSave struct {
	Save
	reply *message // sent when it is durable
}

// waiter is a call that has run and is not answered yet.
type waiter struct {
	writes       bool
	index, value uint64
	floor        uint64 // the highest value that any client had seen when the call began
	at           time.Duration
}

type snapshot struct {
	mark Mark
	term uint64
}

func (n *node) clock() time.Duration { return (n.w.now - n.born) * n.percent / 100 }

func (n *node) active() bool { return n.r != nil && n.r.Self() != None }

func (n *node) leads() bool { return n.r != nil && n.r.Leads() }

func (n *node) serves() bool {
	return n.leads() && (n.r.Ready() || n.w.mutant == servesBeforeReady)
}

func (n *node) crash() { n.r, n.saves, n.waiters, n.copied = nil, nil, nil, nil }

func (n *node) start() {
	n.crash()
	n.born = n.w.now
	n.r = New(n.id, n.disk, 0)
	n.r.Fitness = Fit
	n.r.KeepsRecords = true
	n.configure()
	n.mutateStart()
}

// replace gives the node other stored state.
func (n *node) replace(s State, records uint64) {
	n.disk, n.records, n.pinned = s, records, n.gen
	n.start()
}

func (n *node) configure() {
	var c Config
	if !n.sealed {
		c = n.w.gens[n.gen].Config
	}
	if n.w.mutant == forcedIgnored {
		c.Forced = 0
	}
	c.Shrinking = c.Shrinking && n.w.mutant != shrinkingIgnored
	n.r.Configure(c)
}

// save begins to write what is unsaved. reply, if any, is sent when that is durable.
func (n *node) save(reply *message) {
	if !n.r.Dirty() && len(n.saves) == 0 {
		n.w.send(reply)
		return
	}
	s := n.r.Unsaved()
	switch {
	case n.diskFull:
		n.r.NotSaved()
		if reply != nil {
			reply.response = nil
			n.w.send(reply)
		}
		return
	case n.w.mutant == repliesBeforeSync:
		n.w.send(reply)
		reply = nil
	}
	n.saves = append(n.saves, pendingSave{s, reply})
}

// sync makes the oldest save durable.
func (n *node) sync() {
	s := n.saves[0]
	n.saves = n.saves[1:]
	var kept []Entry
	if base := n.disk.Applied.Index; s.From > s.Applied.Index+1 {
		n.w.require(s.Applied.Index >= base && s.From-1-base <= uint64(len(n.disk.Entries)), "a save leaves a gap")
		kept = n.disk.Entries[s.Applied.Index-base : s.From-1-base]
	}
	n.w.require(s.Term >= n.disk.Term && s.Gen >= n.disk.Gen, "the stored term or gen falls")
	n.disk = State{HardState: s.HardState, Applied: s.Applied, Entries: slices.Concat(kept, s.Entries)}
	n.r.Saved(s.Receipt())
	n.w.send(s.reply)
}

// handle answers a request.
func (n *node) handle(m *message) {
	m.handled = true
	if n.r != nil {
		q, now := n.mutateRequest(m)
		if a, ok := n.r.Handle(&q, now); ok {
			n.mutateHandled(&q, &a)
			m.response = &a
			n.save(m)
			return
		}
	}
	n.w.send(m)
}

func (n *node) apply() {
	commit := n.r.Commit()
	n.records = max(n.records, commit.Time)
	if n.w.mutant == appliesUncommitted {
		n.records = max(n.records, n.r.Last().Time)
	}
	n.r.SetApplied(commit.Index)
}

// valueUpTo reads the counter from the records and the entries up to m.
func (n *node) valueUpTo(m Mark) uint64 {
	if m.Index > n.r.Applied().Index {
		return valueAt(max(n.records, m.Time))
	}
	return valueAt(n.records)
}

func (n *node) increment(size int) {
	n.w.calls++
	value := n.valueUpTo(n.r.Last()) + 1
	index := n.r.Propose(value<<callBits|n.w.calls, padding[:size])
	n.waiters = append(n.waiters, waiter{writes: true, index: index, value: value, floor: n.w.seen})
}

// read is a query if m is the commit, and a command without writes if m is the last entry.
func (n *node) read(m Mark) {
	x := waiter{index: m.Index, value: n.valueUpTo(m), floor: n.w.seen, at: n.clock()}
	if n.w.mutant == answersBeforePredecessors {
		x.index = 0
	}
	n.waiters = append(n.waiters, x)
}

func (n *node) leased(at time.Duration) bool {
	return n.r.Confirmed() >= at || !n.w.noLeases && at < n.r.Confirmed()+SafeLease
}

// flush answers the calls and sends the requests that are due.
func (n *node) flush() {
	if n.leads() && n.retiring() {
		n.r.StepDown()
	}
	if term := n.r.Hard().Term; !n.leads() || term != n.leading {
		n.leading, n.waiters = term, nil
	}
	n.waiters = slices.DeleteFunc(n.waiters, func(x waiter) bool {
		if !x.writes && !n.leased(x.at) {
			n.r.Confirm(x.at)
			return false
		}
		if x.index > n.r.Commit().Index {
			return false
		}
		n.w.answer(x)
		return true
	})
	for _, e := range n.r.Outbox(nil, n.clock()) {
		m := &message{Envelope: e, sender: n.r, from: n, to: n.w.node(n.r.Config().Members[e.To].Node)}
		n.w.send(m)
		n.w.open = append(n.w.open, m)
	}
}

// merge merges the records of the other voters, if an election waits for that and all can be reached.
func (n *node) merge() bool {
	round, needs := n.r.NeedsMerge()
	if !needs || n.isolated {
		return false
	}
	records := n.records
	for _, m := range n.r.Config().Members[:n.r.Config().Voters()] {
		other := n.w.node(m.Node)
		if !up(other) || other.isolated {
			return false
		}
		records = max(records, other.records)
	}
	n.records = records
	n.r.Merged(round)
	n.w.reached["merge"]++
	return true
}

// catchUp takes the next step of a merge or of restoring a snapshot, and reports whether there was one.
func (n *node) catchUp() bool {
	if n.merge() {
		return true
	}
	if s := n.copied; s != nil {
		if n.copied = nil; n.r.Restore(s.mark, s.term) {
			n.w.reached["snapshot"]++
		}
		return true
	}
	if !n.r.NeedsSnapshot() || n.r.Leader() == None {
		return false
	}
	from := n.w.node(n.r.Config().Members[n.r.Leader()].Node)
	if !from.leads() || from.gen != n.gen || from.isolated || n.isolated {
		return false
	}
	n.records, n.copied = max(n.records, from.records), &snapshot{from.r.Applied(), from.r.Hard().Term}
	return true
}

package consensus

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// world is a group of real replicas with modelled hosts, disks, clocks, network and ring.
type world struct {
	mutant   mutant
	noLeases bool
	anew     bool // so many logs are lost that the log may begin anew, and check does not apply
	now      time.Duration
	nodes    []*node
	gens     []generation // by number
	seats    int
	network  []*message
	open     []*message // requests whose senders await an outcome
	calls    uint64

	committed []decision // by index
	leaders   map[uint64]*Replica
	votes     map[ballot]*node
	readyGen  uint64          // the latest in which a leader was ready
	results   map[uint64]bool // of increments
	seen      uint64          // the highest value that a client has seen

	reached map[string]int // how often each kind of event has happened
	logf    func(string, ...any)
}

// decision is a committed entry.
type decision struct {
	Mark
	by uint64 // the term in which it was committed
}

type ballot struct {
	voter     *node
	gen, term uint64
}

// message is a request or, once handled, its response.
type message struct {
	Envelope
	from, to *node
	sender   *Replica // nil if nobody awaits the outcome
	handled  bool
	response *Response // nil for a failure
}

// violation is the panic that ends a run.
type violation string

const noProgress violation = "the group makes no progress without faults"

// newWorld starts the nodes a, b, ..., of which the first are the voters. Their clocks differ in
// rate by up to 4%.
func newWorld(voters, spares int, m mutant) *world {
	w := &world{
		mutant: m, gens: []generation{{}}, committed: []decision{{}},
		leaders: map[uint64]*Replica{}, votes: map[ballot]*node{}, results: map[uint64]bool{}, reached: map[string]int{},
	}
	g := w.draft()
	for i := range voters + spares {
		w.nodes = append(w.nodes, &node{w: w, id: ring.NodeID(rune('a' + i)), gen: 1, pinned: 1, percent: 102})
		if i < voters {
			g.add(w.nodes[i], false)
		}
	}
	w.gens = append(w.gens, *g)
	for i, n := range w.nodes {
		if i%3 == 0 {
			n.percent = 98
		}
		n.start()
	}
	return w
}

func (w *world) node(id ring.NodeID) *node { return w.nodes[id[0]-'a'] }

func (w *world) require(ok bool, otherwise violation) {
	if !ok {
		panic(otherwise)
	}
}

// violationOf runs fn and returns the violation that has ended it, if any.
func violationOf(fn func()) (v violation) {
	defer func() {
		if p := recover(); p != nil {
			v = violation(fmt.Sprint(p))
		}
	}()
	fn()
	return ""
}

func (w *world) send(m *message) {
	if m == nil {
		return
	}
	w.network = append(w.network, m)
	switch {
	case m.Kind != Vote, m.sender == nil, m.sender != m.from.r: // nobody counts it
	case !m.handled:
		w.vote(m.from, m)
	case m.response != nil && m.response.OK && !w.hasWon(m):
		w.vote(m.to, m)
	}
}

// hasWon reports whether the election that m belongs to is over, and its sender has won.
func (w *world) hasWon(m *message) bool {
	return w.leaders[m.Term] != nil && w.leaders[m.Term].self == m.from.id
}

// vote notes that voter supports the sender of m.
func (w *world) vote(voter *node, m *message) {
	key := ballot{voter, m.Gen, m.Term}
	w.require(w.votes[key] == nil || w.votes[key] == m.from, "a replica votes twice in a term")
	w.votes[key] = m.from
}

func (m *message) passes() bool { return !m.from.isolated && !m.to.isolated }

// conclude reports the outcome of m to its sender, once.
func (w *world) conclude(m *message, a *Response) {
	w.open = slices.DeleteFunc(w.open, func(o *message) bool { return o == m })
	switch r := m.sender; {
	case r == nil || r != m.from.r:
	case a == nil:
		r.Failed(&m.Envelope)
	default:
		r.Receive(&m.Envelope, a)
		m.from.mutateReceived()
	}
	m.sender = nil
}

// answer checks a reply to a client. For a counter these conditions amount to linearizability.
func (w *world) answer(x waiter) {
	w.require(x.value <= w.value(), "a client sees an uncommitted value")
	if x.writes {
		w.require(!w.results[x.value], "two increments have the same result")
		w.require(x.value > x.floor, "increments are out of real-time order")
		w.results[x.value] = true
		w.reached["increment"]++
	} else {
		w.require(x.value >= x.floor, "a read is stale")
		w.reached["read"]++
	}
	w.seen = max(w.seen, x.value)
}

// value is the counter's committed value.
func (w *world) value() uint64 { return valueAt(w.committed[len(w.committed)-1].Time) }

// check asserts the invariants for a running node.
func (w *world) check(n *node) {
	r := n.r
	if w.anew {
		return
	}
	for i := max(r.log.base.Index, min(r.applied, uint64(len(w.committed)))); i <= r.commit; i++ {
		m := r.log.mark(i)
		if i == uint64(len(w.committed)) {
			w.require(m.Time == w.committed[i-1].Time || valueAt(m.Time) == w.value()+1, "the counter jumps")
			w.committed = append(w.committed, decision{m, r.hard.Term})
		}
		w.require(m == w.committed[i].Mark, "a committed entry has changed")
	}
	w.require(valueAt(n.records) <= w.value(), "records hold an uncommitted write")
	w.require(n.records >= r.Applied().Time, "records lack an applied write")
	if newest := w.committed[len(w.committed)-1]; r.Last().Term > newest.Term {
		w.require(r.log.has(newest.Index, newest.Term), "a log that would win an election lacks a committed entry")
	}
	if !r.Leads() {
		return
	}
	if other := w.leaders[r.hard.Term]; other != r {
		w.require(other == nil, "a term has two leaders")
		w.leaders[r.hard.Term] = r
	}
	for _, d := range w.committed[r.commit+1:] {
		w.require(d.by > r.hard.Term || r.log.has(d.Index, d.Term), "a leader lacks a committed entry")
	}
	if r.Ready() {
		w.readyGen = max(w.readyGen, r.config.Gen)
		w.require(!n.leased(n.clock()) || r.commit == uint64(len(w.committed)-1), "another leader commits during a lease")
	}
}

// next is the step that a world without faults takes: the disks first, then the oldest message.
func (w *world) next() (step, bool) {
	for i, n := range w.nodes {
		switch {
		case len(n.saves) > 0 && !n.diskSlow:
			return step{syncDisk, i, 0}, true
		case n.active() && n.r.Dirty() && !n.diskFull:
			return step{save, i, 0}, true
		}
	}
	i := slices.IndexFunc(w.network, (*message).passes)
	return step{deliver, 0, i}, i >= 0
}

// run takes the steps, and after each waits until the group is silent.
func (w *world) run(steps ...step) {
	for _, s := range steps {
		w.take(s)
		for count := 0; ; count++ {
			s, ok := w.next()
			if !ok {
				break
			}
			w.require(count < 10_000, noProgress)
			w.take(s)
		}
	}
}

// heal ends all faults. All members must then catch up without a new write, and after that a bare
// majority must serve without the leader.
func (w *world) heal() {
	if w.current().Shrinking {
		w.publish(w.draft(), "keep")
	}
	for i, n := range w.nodes {
		n.isolated, n.diskFull, n.diskSlow = false, false, false
		w.take(step{start, i, 0})
		w.take(step{learn, i, 0})
		if n.sealed {
			w.take(step{seal, i, 0})
		}
	}
	leader := w.converge()
	voters := w.current().Members[:w.current().Voters()]
	for i := range len(voters) - ring.Majority(len(voters)) {
		w.node(voters[(leader+i)%len(voters)].Node).crash()
	}
	at := slices.Index(w.nodes, w.node(voters[w.converge()].Node))
	want := w.value() + 1
	w.run(step{increment, at, 0}, step{wait, 0, 0}, step{read, at, 0})
	w.require(w.seen == want && len(w.nodes[at].waiters) == 0, noProgress)
}

// converge acts as the hosts' timers until a leader's running followers have its whole log. It
// returns the leader's index among the members.
func (w *world) converge() int {
	for range 10 {
		w.run(step{wait, 0, 0})
		for len(w.open) > 0 {
			w.run(step{timeOut, 0, 0})
		}
		for i, n := range w.nodes {
			if n.leads() {
				n.r.HandOver(None)
			}
			w.run(step{campaign, i, 0}, step{heartbeat, i, 0}, step{retry, i, 0}, step{catchUp, i, 0}, step{catchUp, i, 0})
			if n.followed() {
				return n.r.Self()
			}
		}
	}
	panic(noProgress)
}

func (n *node) followed() bool {
	if !n.serves() {
		return false
	}
	for i, m := range n.r.Config().Members {
		if o := n.w.node(m.Node).r; o != nil && o != n.r {
			if f := n.r.Follower(i); f.Lag > 0 || f.Failing || o.Commit() != n.r.Last() || o.Hard() != n.r.Hard() {
				return false
			}
		}
	}
	return true
}

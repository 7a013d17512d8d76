package consensus

import (
	"maps"
	"slices"

	"github.com/ringcore/ringcore/metadata/ring"
)

const maxVoters = 5

// generation is a member list that the ring has had.
type generation struct {
	Config
	seats   []int // identify the members; a seat stays the same when it moves to another node
	staying int   // if Shrinking: this many of the first members
}

// arrival is the state that a node takes on when it learns of gen.
type arrival struct {
	gen     uint64
	state   State
	records uint64
}

func (w *world) current() *generation { return &w.gens[len(w.gens)-1] }

// draft returns the next generation, with the same members.
func (w *world) draft() *generation {
	g := *w.current()
	g.Gen, g.Members, g.seats = g.Gen+1, slices.Clone(g.Members), slices.Clone(g.seats)
	g.Shrinking = false
	return &g
}

func (g *generation) add(n *node, learner bool) {
	n.w.seats++
	g.Members, g.seats = append(g.Members, ring.Replica{Node: n.id, CatchingUp: learner}), append(g.seats, n.w.seats)
}

func (g *generation) remove(i int) {
	g.Members, g.seats = slices.Delete(g.Members, i, i+1), slices.Delete(g.seats, i, i+1)
}

func (w *world) publish(g *generation, change string) bool {
	w.gens = append(w.gens, *g)
	w.reached[change]++
	return true
}

// learn installs gen, which may skip some.
func (n *node) learn(gen uint64) {
	n.gen = gen
	switch a := n.arrival; {
	case a != nil && a.gen <= gen:
		n.arrival, n.sealed = nil, false
		n.replace(a.state, a.records)
	case a == nil && n.w.gens[gen].Index(n.id) == None && n.r.Hard().Gen <= gen:
		n.sealed = false
		n.replace(State{}, 0)
	default:
		n.configure()
	}
}

func (n *node) intact() bool {
	if n.arrival != nil {
		return n.arrival.state.Memory == Intact
	}
	return n.disk.Memory == Intact
}

// survives reports whether each majority since the last ready leader has an intact voter in next,
// not counting the node without. Beyond that the protocol promises nothing.
func (w *world) survives(next *generation, without *node) bool {
	for _, g := range w.gens[max(w.readyGen, 1):] {
		left := 0
		for i, m := range next.Members[:next.Voters()] {
			if n := w.node(m.Node); n != without && n.intact() && slices.Contains(g.seats[:g.Voters()], next.seats[i]) {
				left++
			}
		}
		if left+ring.Majority(g.Voters()) <= g.Voters() {
			return false
		}
	}
	return true
}

// mayResize reports whether the number of voters may change by one.
func (w *world) mayResize(next *generation) bool {
	return w.mutant == resizesBeforeReady || w.readyGen == w.current().Gen && w.survives(next, nil)
}

// add makes n a learner or, if it is one, a voter. Safety does not need it to have caught up.
func (n *node) add() bool {
	g := n.w.draft()
	switch i := g.Index(n.id); {
	case i == None && g.Voters() == len(g.Members) && g.Voters() < maxVoters:
		g.add(n, true)
		return n.w.publish(g, "learner")
	case i == g.Voters():
		g.Members[i].CatchingUp = false
		return n.w.mayResize(g) && n.w.publish(g, "add")
	}
	return false
}

// drop removes n, which goes on in its old gen until it learns of that.
func (n *node) drop() bool {
	g := n.w.draft()
	i, voters := g.Index(n.id), g.Voters()
	if i == None {
		return false
	}
	g.remove(i)
	return (i == voters || voters > 1 && n.w.mayResize(g)) && n.w.publish(g, "drop")
}

// prefer makes n the first voter. It stands for all changes that keep the set of members.
func (n *node) prefer() bool {
	g := n.w.draft()
	i := g.Index(n.id)
	if i == None || i == g.Voters() {
		return false
	}
	g.Members[0], g.Members[i], g.seats[0], g.seats[i] = g.Members[i], g.Members[0], g.seats[i], g.seats[0]
	return n.w.publish(g, "reorder")
}

// seal begins a move, or gives it up.
func (n *node) seal() bool {
	if n.arrival != nil || !n.sealed && !n.active() {
		return false
	}
	n.sealed = !n.sealed
	n.configure()
	return true
}

// move hands n's state to a node that is no member.
func (n *node) move(to *node) bool {
	g := n.w.draft()
	i := g.Index(n.id)
	if i == None || i == g.Voters() || n.gen != g.Gen-1 || g.Index(to.id) != None || to.arrival != nil {
		return false
	}
	n.sealed = true
	n.configure()
	s := n.r.State()
	if s.Vote == n.id {
		s.Vote = to.id
	}
	if n.w.mutant == movesWithoutState {
		s = State{Applied: s.Applied}
	}
	g.Members[i].Node, n.arrival, to.arrival = to.id, &arrival{gen: g.Gen}, &arrival{g.Gen, s, n.records}
	return n.w.publish(g, "move")
}

// force makes the nodes in the set, one bit each, the voters. The other voters stop for good, and
// their nodes come back empty. whole says that one of those who stay surely has the whole log.
func (w *world) force(set int, whole bool) bool {
	g, old := w.draft(), w.current()
	g.Forced = g.Gen
	for i, n := range w.nodes {
		if at := g.Index(n.id); at != None && (set>>i&1 == 0 || g.Members[at].CatchingUp) {
			g.remove(at)
		}
	}
	whole = whole || slices.ContainsFunc(g.Members, func(m ring.Replica) bool { return w.node(m.Node).hasWholeLog() })
	for i, n := range w.nodes {
		if set>>i&1 != 0 && old.Index(n.id) == None {
			g.add(n, false)
		}
	}
	if len(g.Members) > maxVoters || !whole && !w.survives(g, nil) {
		return false
	}
	w.publish(g, "force")
	for _, m := range old.Members[:old.Voters()] {
		if n := w.node(m.Node); g.Index(n.id) == None {
			n.gen, n.arrival, n.sealed = g.Gen, nil, false
			n.replace(State{}, 0)
		}
	}
	return true
}

// shrink takes the next of the two steps that lower a service's replica count.
func (w *world) shrink(arg int) bool {
	g := w.draft()
	if !w.current().Shrinking {
		g.Shrinking, g.staying = true, 1+arg%2
		return g.staying < g.Voters() && w.publish(g, "retire")
	}
	set := 0
	for _, m := range g.Members[:g.staying] {
		if !w.node(m.Node).intact() {
			return false
		}
		set |= 1 << slices.Index(w.nodes, w.node(m.Node))
	}
	if w.readyGen != w.current().Gen {
		return false
	}
	// Those who stay may use a term again that a retiring majority has won without them.
	maps.DeleteFunc(w.leaders, func(_ uint64, r *Replica) bool { return g.Index(r.self) >= g.staying })
	return w.force(set, true)
}

// retiring reports whether n must not lead, because it is about to be removed.
func (n *node) retiring() bool {
	g := &n.w.gens[n.gen]
	return g.Shrinking && g.Index(n.id) >= g.staying
}

// hasWholeLog reports whether the group is at rest and n has stored all that it has decided.
func (n *node) hasWholeLog() bool {
	w, s := n.w, &n.disk
	if len(w.network) > 0 || len(w.open) > 0 || s.Settled != w.current().Gen || s.Memory != Intact {
		return false
	}
	return s.Applied.Index == uint64(len(w.committed)-1) && !slices.ContainsFunc(w.nodes, func(o *node) bool {
		return o.disk.Term > s.Term || o.leads() && o.r.Last() != s.Applied
	})
}

// loseState restarts n without its log and records.
func (n *node) loseState() bool {
	if !n.active() || n.arrival != nil || !n.w.survives(n.w.current(), n) {
		return false
	}
	n.w.reached["lost state"]++
	maps.DeleteFunc(n.w.votes, func(_ ballot, candidate *node) bool { return candidate == n }) // it cannot win any more
	n.replace(State{HardState: HardState{Memory: Lost}}, 0)
	return true
}

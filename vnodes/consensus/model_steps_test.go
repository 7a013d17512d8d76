package consensus

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// step is one event. What arg means depends on the action; any value is valid.
type step struct {
	*action
	node, arg int
}

// action is a kind of event. do reports whether it was possible; if not, nothing has changed.
type action struct {
	name   string
	weight int // in random schedules
	args   int // how many values of arg the exhaustive search tries
	global bool
	do     func(n *node, arg int) bool
}

var actions []*action

func define(name string, weight, args int, do func(n *node, arg int) bool) *action {
	actions = append(actions, &action{name: name, weight: weight, args: args, do: do})
	return actions[len(actions)-1]
}

// ofWorld defines an action that concerns no particular node.
func ofWorld(name string, weight, args int, do func(w *world, arg int) bool) *action {
	a := define(name, weight, args, func(n *node, arg int) bool { return do(n.w, arg) })
	a.global = true
	return a
}

// when makes an action that is possible on a condition.
func when(possible func(*node) bool, do func(n *node, arg int)) func(*node, int) bool {
	return func(n *node, arg int) bool {
		ok := possible(n)
		if ok {
			do(n, arg)
		}
		return ok
	}
}

func faulty(n *node) bool { return n.isolated || n.diskFull || n.diskSlow }

func up(n *node) bool { return n.r != nil }

// The network and the time. Here arg is the position of a message.
var (
	deliver = ofWorld("deliver", 150, 4, func(w *world, i int) bool {
		if i >= len(w.network) || !w.network[i].passes() {
			return false
		}
		m := w.network[i]
		if w.network = slices.Delete(w.network, i, i+1); m.handled {
			w.conclude(m, m.response)
		} else {
			m.to.handle(m)
		}
		return true
	})
	lose = ofWorld("lose", 15, 1, func(w *world, i int) bool {
		if i >= len(w.network) {
			return false
		}
		w.conclude(w.network[i], nil)
		w.network = slices.Delete(w.network, i, i+1)
		return true
	})
	repeat = ofWorld("repeat", 8, 1, func(w *world, i int) bool {
		if i >= len(w.network) {
			return false
		}
		m := w.network[i]
		w.send(&message{Envelope: m.Envelope, from: m.from, to: m.to})
		return true
	})
	timeOut = ofWorld("time out", 10, 1, func(w *world, i int) bool { // the request may still arrive
		if i >= len(w.open) {
			return false
		}
		w.conclude(w.open[i], nil)
		return true
	})
	wait = ofWorld("wait", 20, 1, func(w *world, arg int) bool {
		w.now += [...]time.Duration{620, 590, 300, 20}[arg%4] * time.Millisecond
		return true
	})
)

// Clients, and the work of a host.
var (
	increment = define("increment", 25, 1, when((*node).serves, func(n *node, arg int) {
		n.increment([...]int{1, 1, requestBytes, windowBytes}[arg%4])
	}))
	read = define("read", 16, 2, when((*node).serves, func(n *node, arg int) {
		n.read([...]Mark{n.r.Commit(), n.r.Last()}[arg%2])
	}))
	save = define("save", 60, 1, when(func(n *node) bool { return n.active() && n.r.Dirty() },
		func(n *node, _ int) { n.save(nil) }))
	syncDisk = define("sync", 120, 1, when(func(n *node) bool { return len(n.saves) > 0 && !n.diskSlow },
		func(n *node, _ int) { n.sync() }))
	apply = define("apply", 30, 1, when(func(n *node) bool { return n.active() && n.r.Commit() != n.r.Applied() },
		func(n *node, _ int) { n.apply() }))
	compact = define("compact", 15, 1, when(func(n *node) bool { return up(n) && n.r.log.base != n.r.Applied() },
		func(n *node, arg int) { n.r.Compact([...]int{0, requestBytes, math.MaxInt}[arg%3], 0) }))
	catchUp  = define("catch up", 40, 1, func(n *node, _ int) bool { return n.active() && n.catchUp() })
	campaign = define("campaign", 25, 1, when(func(n *node) bool { return n.active() && !n.leads() },
		func(n *node, _ int) { n.r.Campaign(n.clock()) }))
	heartbeat = define("heartbeat", 10, 1, when((*node).leads, func(n *node, _ int) { n.r.Confirm(n.clock()) }))
	retry     = define("retry", 20, 1, when((*node).leads, func(n *node, _ int) {
		for i := range n.r.Config().Members {
			n.r.Retry(i, n.clock())
		}
	}))
	handOver = define("hand over", 8, 2, when(func(n *node) bool { return n.serves() && n.r.Config().Voters() > 1 },
		func(n *node, arg int) {
			voters := n.r.Config().Voters()
			n.r.HandOver((n.r.Self() + 1 + arg%(voters-1)) % voters)
		}))
	_ = define("step down", 5, 1, when((*node).leads, func(n *node, _ int) { n.r.StepDown() }))
)

// Faults of a node.
var (
	crash = define("crash", 2, 1, when(up, func(n *node, _ int) { n.crash() }))
	start = define("start", 20, 1, when(func(n *node) bool { return !up(n) }, func(n *node, arg int) {
		n.gen = max(n.pinned, n.gen-uint64(arg%2)) // its ring may be older than before
		n.start()
	}))
	restart   = define("restart", 6, 1, when(up, func(n *node, _ int) { n.start() }))
	isolate   = define("isolate", 5, 1, when(up, func(n *node, _ int) { n.isolated = !n.isolated }))
	_         = define("fill disk", 2, 1, when(up, func(n *node, _ int) { n.diskFull = !n.diskFull }))
	_         = define("stall disk", 2, 1, when(up, func(n *node, _ int) { n.diskSlow = !n.diskSlow }))
	repair    = define("repair", 5, 0, when(faulty, func(n *node, _ int) { n.isolated, n.diskFull, n.diskSlow = false, false, false }))
	loseState = define("lose state", 2, 1, func(n *node, _ int) bool { return n.loseState() })
)

// Changes of the members.
var (
	learn = define("learn", 20, 1, when(func(n *node) bool { return up(n) && n.gen < n.w.current().Gen },
		func(n *node, arg int) { n.learn(max(n.gen+1, n.w.current().Gen-uint64(arg%3))) }))
	add   = define("add", 12, 1, func(n *node, _ int) bool { return n.add() })
	drop  = define("drop", 3, 1, func(n *node, _ int) bool { return n.drop() })
	_     = define("prefer", 1, 0, func(n *node, _ int) bool { return n.prefer() })
	seal  = define("seal", 5, 1, func(n *node, arg int) bool { return up(n) && (n.sealed || arg%8 == 0) && n.seal() })
	force = ofWorld("force", 1, 0, func(w *world, set int) bool { return w.force(set, false) })
	_     = ofWorld("shrink", 2, 0, (*world).shrink)
	move  = define("move", 3, 1, func(n *node, arg int) bool {
		return up(n) && n.move(n.w.nodes[len(n.w.nodes)-1-arg%len(n.w.nodes)])
	})
)

// take takes a step if that is possible, and checks the invariants.
func (w *world) take(s step) bool {
	var what string
	if w.logf != nil {
		what = w.describe(s)
	}
	if !s.do(w.nodes[s.node], s.arg) {
		return false
	}
	if w.logf != nil {
		w.logf("%-42s%s", what, w)
	}
	for _, n := range w.nodes {
		if up(n) {
			w.check(n)
			n.flush()
		}
	}
	w.now += time.Microsecond
	return true
}

func (s step) ofMessage() bool { return s.action == deliver || s.action == lose || s.action == repeat }

func (w *world) describe(s step) string {
	if !s.ofMessage() || s.arg >= len(w.network) {
		return fmt.Sprintf("%s %s %d", s.name, w.nodes[s.node].id, s.arg)
	}
	m := w.network[s.arg]
	kind := [...]string{Append: "append", PreVote: "pre-vote", Vote: "vote", TakeOver: "take-over", AskTerm: "ask-term"}[m.Kind]
	text := fmt.Sprintf("%s %s>%s %s g%d t%d %d+%d", s.name, m.from.id, m.to.id, kind, m.Gen, m.Term, m.Index, len(m.Entries))
	if m.handled {
		text += fmt.Sprint(" ", m.response != nil && m.response.OK)
	}
	return text
}

// String lists the members, then each replica's gen, term, commit and last index.
func (w *world) String() string {
	text := fmt.Sprintf("g%d ", w.current().Gen)
	for _, m := range w.current().Members {
		if m.CatchingUp {
			text += "+"
		}
		text += string(m.Node)
	}
	for _, n := range w.nodes {
		if n.active() {
			h := n.r.Hard()
			text += fmt.Sprintf(" | %s g%d t%d %d/%d%s", n.id, h.Gen, h.Term, n.r.commit, n.r.Last().Index,
				[...]string{Lost: " lost", Recovering: " recovering"}[h.Memory])
		}
		if n.leads() {
			text += " leads"
		}
	}
	return text
}

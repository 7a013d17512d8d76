package backlog

import (
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/waiting"
)

// recheck is the interval at which a Queue re-examines its waiting commands, to notice deadlines and changed
// bottlenecks.
const recheck = 50 * time.Millisecond

// lasting is how long the queue must have had waiting commands before a new one is refused because of those ahead of it. A
// younger queue may be misleading: the fast replica may only have paused, so that the slow replica's link is the bottleneck
// for a moment.
const lasting = 2 * time.Second

// Queue holds the commands that wait for room on their links, and decides which goes next.
//
// In order of arrival, one caller with many large commands would make everybody else miss their deadlines. Serving callers
// in rotation, one command each, would still give nearly the whole link to whoever sends the largest values. So this is
// fair queueing by bytes. A virtual clock counts how many bytes each waiting caller has been entitled to so far. Commands
// go in the order of their rank, which is fixed when they arrive:
//
//	rank = clock + length × (1 + waiting commands of its caller + those of its key)
//
// If a caller has ten commands of 1 MiB waiting, for different keys, its next one gets the rank clock + 11 MiB. Another
// caller's first command of 1 KiB gets clock + 1 KiB, and so overtakes most or all of them. These invariants hold:
//
//   - The commands of one key keep their order. A rank is never below that of the key's previous command, and while one
//     command of a key must wait, so do the later ones.
//   - Nobody starves, because ranks are fixed and the clock advances as commands go. Under a lasting overload, those who
//     ask for most reach their deadlines first.
//   - A command is refused only before it has run, and early enough for the refusal to reach its caller.
//   - A command waits only for the bottleneck of its own [Path], or for an earlier command of its key.
//
// The queue has no bound of its own: its users bound their requests. The zero value is ready, and safe for concurrent use.
type Queue struct {
	commands atomic.Int64 // how many commands wait, or were released and have not called Done

	mu      sync.Mutex
	waiting []*Command // sorted by rank
	since   time.Time  // when waiting was last empty
	keys    map[line]*keyState
	callers map[waiting.ID]int64 // how many commands of each caller wait
	lanes   map[Path]*lane
	clock   int64
	round   uint64 // counts the calls of decide
	timer   *time.Timer
	serving bool // a goroutine is in serve
	again   bool // the serving goroutine must make another pass
}

type keyState struct {
	commands  int64  // how many of the key's commands wait, or were released and have not called Done
	rank      int64  // the rank of the key's newest command
	blockedIn uint64 // the last pass of decide in which one of the key's commands had to go on waiting
}

// lane is what the waiting commands of one Path share, so that decide looks for their bottleneck once for all of them.
type lane struct {
	commands int
	window   *Window // the path's bottleneck, as of the last pass of decide
}

// Idle reports whether no command waits. A command whose links have room may then be sent without calling Ask.
func (q *Queue) Idle() bool { return q.commands.Load() == 0 }

// Ask says whether c may be sent. Only Wait is followed by a call of c.OnVerdict, which may come before Ask returns.
func (q *Queue) Ask(c *Command) Verdict {
	verdict, servable := q.ask(c)
	if servable {
		q.serve()
	}
	return verdict
}

func (q *Queue) ask(c *Command) (_ Verdict, servable bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	c.queue = q
	c.since = time.Now()
	c.lane = q.lanes[c.Path]
	if c.lane == nil {
		c.lane = &lane{window: c.Path.Bottleneck()}
	}
	c.key = q.keys[c.line()]
	if c.key == nil {
		c.key = new(keyState)
	}
	w := c.lane.window
	if c.lane.commands == 0 && c.key.commands == 0 && w.isEmpty() { // the rate that it once had is no reason to refuse
		return Go, false
	}
	c.rank = max(c.key.rank, q.clockFor(w)+c.Bytes*(1+c.key.commands+q.callers[c.Ticket.Caller]))
	place, ahead := q.placeOf(c)
	fits := ahead == 0 && w.takes(c) || w.spares(c)
	if len(q.waiting) == 0 {
		q.since = c.since
	}
	sendAt := c.since
	if c.since.Sub(q.since) >= lasting {
		sendAt = sendAt.Add(w.Delay(ahead))
	}
	switch {
	case c.late(w, c.since), !fits && !c.mayWait(w, sendAt):
		return refuse(c), false
	case fits && c.key.commands == 0:
		w.spend(c)
		return Go, false
	}
	q.add(c, place)
	return Wait, ahead == 0
}

// clockFor returns the virtual clock for a new command whose bottleneck is w. All links advance the one clock, so fast
// links can move it past the ranks of all commands that wait for a slow link. A new command for that link would then always
// be last. So the result is at most the rank of the first command that waits for w. mu is held.
func (q *Queue) clockFor(w *Window) int64 {
	for _, first := range q.waiting {
		if first.lane.window == w {
			return min(q.clock, first.rank)
		}
	}
	return q.clock
}

// placeOf returns the index in q.waiting at which c's rank belongs, and how many bytes wait ahead of it for the same
// bottleneck. mu is held.
func (q *Queue) placeOf(c *Command) (place int, ahead int64) {
	place = sort.Search(len(q.waiting), func(i int) bool { return q.waiting[i].rank > c.rank })
	for _, other := range q.waiting[:place] {
		if c.lane.window != nil && other.lane.window == c.lane.window {
			ahead += other.Bytes
		}
	}
	return place, ahead
}

func refuse(c *Command) Verdict {
	c.window = c.lane.window
	// Blame the link only if it has been full for long enough to have a known rate. Otherwise it is full just for a
	// moment, and the command has lost its time elsewhere.
	if c.window.timeFor(Small) > 0 {
		c.window.refused.Store(new(time.Now()))
	}
	return Refuse
}

// add inserts c among the waiting commands. mu is held.
func (q *Queue) add(c *Command, place int) {
	if q.timer == nil {
		q.keys = map[line]*keyState{}
		q.callers = map[waiting.ID]int64{}
		q.lanes = map[Path]*lane{}
		q.timer = time.AfterFunc(recheck, q.serve)
	}
	q.waiting = slices.Insert(q.waiting, place, c)
	q.commands.Add(1)
	q.callers[c.Ticket.Caller]++
	q.lanes[c.Path] = c.lane
	c.lane.commands++
	q.keys[c.line()] = c.key
	c.key.commands++
	c.key.rank = c.rank
}

// endWait accounts for a command that leaves q.waiting. mu is held.
func (q *Queue) endWait(c *Command) {
	q.callers[c.Ticket.Caller]--
	if q.callers[c.Ticket.Caller] == 0 {
		delete(q.callers, c.Ticket.Caller)
	}
	c.lane.commands--
	if c.lane.commands == 0 {
		delete(q.lanes, c.Path)
	}
}

// forget stops counting a command that has waited, once it has been sent or given up. Until then, later commands of its key
// must go through the queue, so that they cannot overtake it.
func (q *Queue) forget(c *Command) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.commands.Add(-1)
	c.key.commands--
	if c.key.commands == 0 {
		delete(q.keys, c.line())
	}
}

// Cancel ends the wait of c without calling c.OnVerdict. It returns false if that is too late: c.OnVerdict has then been called, or
// is about to be.
func (q *Queue) Cancel(c *Command) bool {
	q.mu.Lock()
	i := slices.Index(q.waiting, c)
	if i < 0 {
		q.mu.Unlock()
		return false
	}
	q.waiting = slices.Delete(q.waiting, i, i+1)
	q.endWait(c)
	q.mu.Unlock()
	q.forget(c)
	return true
}

// serve gives each command that can go, or must be refused, its verdict. If another goroutine is serving already, that one
// makes another pass instead. So the callbacks run one at a time, in the queue's order.
func (q *Queue) serve() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.again = true
	if q.serving {
		return
	}
	q.serving = true
	for q.again {
		q.again = false
		decided := q.decide()
		q.mu.Unlock()
		for _, c := range decided {
			if c.verdict == Refuse {
				q.forget(c)
			}
			c.OnVerdict(c.verdict)
		}
		q.mu.Lock()
	}
	q.serving = false
	if len(q.waiting) > 0 {
		q.timer.Reset(recheck)
	}
}

// decide removes and returns the commands that go or are refused. mu is held.
func (q *Queue) decide() (decided []*Command) {
	q.round++
	for path, l := range q.lanes {
		l.window = path.Bottleneck()
		if l.window != nil {
			l.window.awaited.Store(q)
		}
	}
	var full []*Window
	now := time.Now()
	q.waiting = slices.DeleteFunc(q.waiting, func(c *Command) bool {
		w := c.lane.window
		blocked := c.key.blockedIn == q.round || slices.Contains(full, w) && !w.spares(c)
		if !blocked && !w.takes(c) {
			full = append(full, w)
			blocked = true
		}
		switch {
		case blocked && c.mayWait(w, now):
			c.key.blockedIn = q.round
			return false
		case blocked, c.late(w, now):
			c.verdict = refuse(c)
		default:
			c.verdict = q.grant(c)
		}
		q.endWait(c)
		decided = append(decided, c)
		return true
	})
	return decided
}

// grant lets a waiting command go. It advances the clock by one caller's share of the command's bytes, and reserves room
// for it. mu is held.
func (q *Queue) grant(c *Command) Verdict {
	q.clock = max(q.clock, min(q.clock+c.Bytes/int64(len(q.callers)), c.rank))
	c.window = c.lane.window
	if c.window != nil {
		c.window.spend(c)
		c.reserveRoom()
	}
	return Go
}

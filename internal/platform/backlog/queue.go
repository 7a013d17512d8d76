package backlog

import (
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/waiting"
)

// recheck is how late a Queue may notice a deadline, or that a path has changed.
const recheck = 50 * time.Millisecond

// lasting is for how long commands must have been waiting before a new one is refused for its expected wait. Until then
// a quick replica may only have paused, and left them to a slow one.
const lasting = 2 * time.Second

// Queue is the commands that wait for room on their links. It has no bound of its own: its users bound their requests.
//
// The order is that of fair queueing. A clock counts the bytes that each waiting caller has been due so far. A command's
// rank is that clock at its arrival, plus its length once for itself and for each waiting command of its caller and of its
// key. So short commands and modest callers go first, those who ask for most run out of time, and nobody starves.
//
// The zero value is ready, and safe for concurrent use.
type Queue struct {
	commands atomic.Int64 // that wait, or are not done

	mu      sync.Mutex
	waiting []*Command // by rank
	since   time.Time  // when waiting was last empty
	keys    map[line]*keyState
	callers map[waiting.ID]int64 // waiting commands
	lanes   map[Path]*lane
	clock   int64
	round   uint64 // counts the calls of decide
	timer   *time.Timer
	serving bool // a goroutine is in serve
	again   bool // it must decide once more
}

type keyState struct {
	commands  int64  // that wait, or are not done
	rank      int64  // of the last one
	blockedIn uint64 // the last round in which one had to stay
}

// lane is the waiting commands of one Path.
type lane struct {
	commands int
	window   *Window // the bottleneck in the last round
}

// Idle reports whether no command waits. One whose links have room then need not ask.
func (q *Queue) Idle() bool { return q.commands.Load() == 0 }

// Ask says whether c may be sent. Only Wait is followed by a call of c.Turn, which may come before Ask returns.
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
	c.rank = max(c.key.rank, q.clockFor(w)+c.Bytes*(1+c.key.commands+q.callers[c.Ticket.Caller]))
	place, ahead := q.placeOf(c)
	fits := ahead == 0 && w.takes(c) || w.spares(c)
	if len(q.waiting) == 0 {
		q.since = c.since
	}
	turn := c.since
	if c.since.Sub(q.since) >= lasting {
		turn = turn.Add(w.Delay(ahead))
	}
	switch {
	case c.late(w, c.since), !fits && !c.mayWait(w, turn):
		return refuse(c), false
	case fits && c.key.commands == 0:
		w.spend(c)
		return Go, false
	}
	q.add(c, place)
	return Wait, ahead == 0
}

// clockFor returns the clock, as far as w has kept up with it. Quicker links advance it too, which would put a new command
// behind all that wait for a slow one. mu is held.
func (q *Queue) clockFor(w *Window) int64 {
	for _, first := range q.waiting {
		if first.lane.window == w {
			return min(q.clock, first.rank)
		}
	}
	return q.clock
}

// placeOf returns where c belongs, and the bytes that wait before it for the same link. mu is held.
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
	if c.window.timeFor(Small) > 0 { // else it is full only for a moment, and the command has waited for another
		c.window.refused.Store(new(time.Now()))
	}
	return Refuse
}

// add has c wait. mu is held.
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

// forget ends a command that has waited. Until then, later ones of its key go through the queue, and cannot overtake it.
func (q *Queue) forget(c *Command) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.commands.Add(-1)
	c.key.commands--
	if c.key.commands == 0 {
		delete(q.keys, c.line())
	}
}

// Cancel ends the wait of c without a call of its Turn; false if that call is made.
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

// serve ends the waits that can end. If another goroutine is at it, that one does the work, which keeps the turns in order.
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
			c.Turn(c.verdict)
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

// grant accounts for a command whose turn has come. mu is held.
func (q *Queue) grant(c *Command) Verdict {
	q.clock = max(q.clock, min(q.clock+c.Bytes/int64(len(q.callers)), c.rank))
	c.window = c.lane.window
	if c.window != nil {
		c.window.spend(c)
		c.reserveRoom()
	}
	return Go
}

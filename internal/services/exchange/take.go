package exchange

import (
	"container/list"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	// takePatience is how long a take waits for its first try to be claimed.
	takePatience = work.TakeTime - callTime
	// stragglerTime is the least that it then waits for the others. A stalled partition must not keep back the tries of
	// the rest.
	stragglerTime = 100 * time.Millisecond
	// A take accepts no further try once it has takeBytes of arguments and keys. Its reply must fit into a frame.
	takeBytes = 2 << 20

	// Tries of a higher rank go first, as in their partition, but at most maxOvertakes in a row pass the oldest. Only
	// the first lookAhead are considered.
	maxOvertakes = 15
	lookAhead    = 256
)

// take asks a node for tries, on behalf of a poll.
type take struct {
	From   ring.NodeID `json:"from"`
	ID     string      `json:"id"`
	Poll   string      `json:"poll,omitempty"` // its lostID
	Kinds  []Kind      `json:"kinds"`
	Free   int         `json:"free"`
	Worker string      `json:"worker"`
}

// handed is a try on its way to the node that holds the poll.
type handed struct {
	Try   work.Try       `json:"try"` // without arguments, and with a lease from when the take arrived
	Value taskcall.Value `json:"args"`
}

// openTake collects the tries of a take. Exchange.mu guards it.
type openTake struct {
	*take
	arrived time.Time
	changed chan struct{}

	claiming int // the stand-ins that it waits for
	tries    []handed
	closed   bool
}

// line is the stand-ins of one kind that wait for a poll, the oldest first. It is never empty.
type line struct {
	list.List
	overtakes int
}

// next returns the stand-in that is to get the next poll.
func (l *line) next() *StandIn {
	best := l.Front().Value.(*StandIn)
	seen := 0
	for e := l.Front(); e != nil && seen < lookAhead && l.overtakes < maxOvertakes; e = e.Next() {
		if s := e.Value.(*StandIn); s.Rank > best.Rank {
			best = s
		}
		seen++
	}
	return best
}

// join puts s into its line. mu is held.
func (x *Exchange) join(s *StandIn) {
	if x.lines[s.Kind] == nil {
		x.lines[s.Kind] = new(line)
	}
	s.place = x.lines[s.Kind].PushBack(s)
	s.joined = time.Now()
	x.recount(s.Kind)
	x.dispatch(x.self)
	if x.self.stocks[s.Kind].tries > 0 {
		x.announceSupply(s.Kind)
	}
}

// unlist takes s out of its line. mu is held.
func (x *Exchange) unlist(s *StandIn) {
	l := x.lines[s.Kind]
	l.Remove(s.place)
	s.place = nil
	if l.Len() == 0 {
		delete(x.lines, s.Kind)
	}
	x.recount(s.Kind)
}

// recount brings this node's own stock of a kind up to date. mu is held.
func (x *Exchange) recount(kind Kind) {
	if l := x.lines[kind]; l != nil {
		x.setStock(x.self, kind, l.Len())
	} else {
		delete(x.self.stocks, kind)
	}
}

func (x *Exchange) serveTake(t *take) (reply Reply) {
	open := &openTake{take: t, arrived: time.Now(), changed: make(chan struct{}, 1)}
	began := x.cfg.Now()
	x.mu.Lock()
	reply.Lost = x.isLost(t)
	if !reply.Lost {
		x.match(open, began)
	}
	for _, kind := range t.Kinds { // the take may have left some of the tries that were reserved for it
		x.recount(kind)
		if x.lines[kind] != nil {
			x.announceSupply(kind)
		}
	}
	x.dispatch(x.self)
	x.mu.Unlock()
	x.awaitClaims(open)
	x.mu.Lock()
	defer x.mu.Unlock()
	open.closed = true
	reply.Tries = open.tries
	open.tries = nil // its stand-ins keep it for as long as they run
	if t.From != x.cfg.Self {
		reply.Supply = x.supplyFor(x.member(t.From))
	}
	return reply
}

// match gives a take to stand-ins, one of each kind in turn. mu is held.
//
// A try that must begin at a certain time gets a take of its own. All tries of a take reach the worker together, so it would
// otherwise be late, or make the others late.
func (x *Exchange) match(t *openTake, began time.Time) {
	size := 0
	for before := -1; before < t.claiming; {
		before = t.claiming
		for _, kind := range t.Kinds {
			l := x.lines[kind]
			if t.claiming == t.Free || size >= takeBytes {
				return
			}
			if l == nil {
				continue
			}
			s := l.next()
			if s.Paced && t.claiming > 0 {
				continue
			}
			l.overtakes++
			if s.place == l.Front() {
				l.overtakes = 0
			}
			x.unlist(s)
			s.assign(t, began)
			size += s.Size
			if s.Paced {
				return
			}
		}
	}
}

// awaitClaims waits until the stand-ins of a take have handed their tries over or declined, or it is too late for that.
func (x *Exchange) awaitClaims(t *openTake) {
	timer := time.NewTimer(takePatience)
	defer timer.Stop()
	hurried := false
	for {
		x.mu.Lock()
		claiming, ready := t.claiming, len(t.tries)
		x.mu.Unlock()
		if claiming == 0 {
			return
		}
		if ready > 0 && !hurried {
			hurried = true
			took := time.Since(t.arrived)
			timer.Reset(min(max(2*took, stragglerTime), takePatience-took))
		}
		select {
		case <-t.changed:
		case <-timer.C:
			return
		case <-x.ctx.Done():
			return
		}
	}
}

// settle notes that a stand-in has handed its try over, or will not. mu is held.
func (t *openTake) settle() {
	t.claiming--
	system.Wake(t.changed)
}

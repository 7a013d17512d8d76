package httpguard

import (
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/memory"
)

// Sizes are the bounds of a Guard.
type Sizes struct {
	Connections int // of a program's server; also the requests and streams of all end users
	Hijacked    int // connections that its handler has taken over
	Memory      int // bytes for the requests of each Port
}

// ProcessSizes returns the sizes for the open files and the memory that this process may use.
func ProcessSizes() Sizes {
	limits := socket.ProcessLimits()
	return Sizes{
		Connections: max(limits.HTTP, limits.Streams),
		Hijacked:    socket.Files() / 2,
		Memory:      int(min(max(memory.Allowed()/4, 32<<20), 1<<30)),
	}
}

// Guard has the HTTP limits of one node. It is safe for concurrent use.
type Guard struct {
	// The ports have separate room, so that visitors cannot keep operators out.
	Node, Public *Port

	sizes   Sizes
	log     *slog.Logger
	users   users
	hidden  hiddenErrors
	reached [len(limitTable)]tally

	closeConns atomic.Bool // see EndKeepAlives

	heapHasRoom      func() bool
	warnOfMiddleware sync.Once
}

// New returns a Guard. End users get shares of budget, which may be nil.
func New(sizes Sizes, budget *memory.Budget, log *slog.Logger) *Guard {
	g := &Guard{sizes: sizes, log: log, heapHasRoom: heapHasRoom}
	g.users = users{budget: budget, byName: make(map[string]*user)}
	g.Node = newPort(g)
	g.Public = newPort(g)
	return g
}

// EndKeepAlives makes each response from now on the last of its connection. The client then reconnects between two
// requests, whereas closing an idle connection may lose a request that is in transit.
func (g *Guard) EndKeepAlives() { g.closeConns.Store(true) }

// Limit is a bound that HTTP clients can reach.
type Limit int

// The limits.
const (
	Connections Limit = iota
	Requests
	Memory
	Streams
	UserShare
	BodyDeadline
)

const addRoom = "if the load is legitimate, add nodes or raise this one's limits of open files and memory"

var limitTable = [...]struct{ name, effect, advice string }{
	Connections:  {"connections", "new connections have waited, were refused, or have replaced idle and stalled ones", addRoom},
	Requests:     {"requests", "requests were refused, or have replaced stalled ones", addRoom},
	Memory:       {"memory", "long requests or replies were refused", addRoom},
	Streams:      {"streams", "event streams were refused", addRoom},
	UserShare:    {"user_share", "an end user was refused to leave room for others", "the node's log names the user"},
	BodyDeadline: {"body_deadline", "request bodies have not arrived in time", "the node's log names the peer"},
}

const (
	logEvery = time.Minute     // for each limit
	warnFor  = 5 * time.Minute // how long status shows that a limit was reached
)

// tally takes no lock, since a flood meets it with each request.
type tally struct {
	count        atomic.Int64
	last, logged atomic.Int64 // in Unix nanoseconds
}

// Reached notes that a client has met a limit. attrs are for the log. g may be nil.
func (g *Guard) Reached(l Limit, attrs ...any) {
	if g == nil {
		return
	}
	t := &g.reached[l]
	count := t.count.Add(1)
	now := time.Now().UnixNano()
	t.last.Store(now)
	logged := t.logged.Load()
	due := time.Duration(now-logged) >= logEvery && t.logged.CompareAndSwap(logged, now)
	if due {
		g.log.Warn("http limit reached", append([]any{"limit", limitTable[l].name, "effect", limitTable[l].effect, "total", count}, attrs...)...)
	}
}

func (g *Guard) tallyOf(l int) (count int64, last time.Time) {
	if g == nil {
		return 0, time.Time{}
	}
	return g.reached[l].count.Load(), time.Unix(0, g.reached[l].last.Load())
}

// Counts says how often each limit was reached, by its name. g may be nil.
func (g *Guard) Counts() map[string]int64 {
	counts := make(map[string]int64)
	for l, about := range limitTable {
		counts[about.name], _ = g.tallyOf(l)
	}
	return counts
}

// Warnings has a line for each limit that was reached lately. g may be nil.
func (g *Guard) Warnings() (lines []string) {
	for l, about := range limitTable {
		if _, last := g.tallyOf(l); time.Since(last) < warnFor {
			lines = append(lines, fmt.Sprintf("the HTTP limit %q was reached in the last %.0f minutes: %s; %s", about.name, warnFor.Minutes(), about.effect, about.advice))
		}
	}
	return lines
}

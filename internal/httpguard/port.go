package httpguard

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane/wire"
)

const (
	// What a request is taken to cost: its goroutine and buffers, copies of its head, and a map entry for each field.
	requestCost = 48 << 10
	headCopies  = 3
	fieldCost   = 100

	candidates   = 64  // requests that are compared to choose the one that gives way
	mostRefusals = 256 // that are being written at a time

	// See Pace.
	mostPassing = 128
	pacePause   = 10 * time.Millisecond
	mostPauses  = 100
)

var errNoRoom = wire.Errorf(wire.Overload, "too many HTTP requests are under way: try again, or ask another node")

// Port bounds the memory of the requests of one kind of client.
type Port struct {
	guard    *Guard
	refusing atomic.Int32
	passing  atomic.Int32 // requests that are being admitted, refused or ended

	mu      sync.Mutex // guards the rest, and the place of each exchange
	held    int        // bytes
	leaving int        // those of them whose requests were evicted, and have yet to end
	running map[*exchange]struct{}
}

// place is what an exchange holds of its Port.
type place struct {
	bytes   int
	evicted bool
}

func newPort(g *Guard) *Port { return &Port{guard: g, running: make(map[*exchange]struct{})} }

type exchangeKey struct{}

func exchangeOf(r *http.Request) *exchange {
	x, _ := r.Context().Value(exchangeKey{}).(*exchange)
	return x
}

// Handler guards the requests of next. A request that is guarded already passes as it is.
func (p *Port) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if exchangeOf(r) != nil {
			next.ServeHTTP(w, r)
			return
		}
		if p.guard.closeConns.Load() {
			w.Header().Set("Connection", "close") // HTTP/2 sends GOAWAY for it
		}
		x := newExchange(p, w, r)
		x.conn.beginRequest()
		defer x.end()
		if !p.admit(x) {
			return
		}
		guarded := r.WithContext(context.WithValue(r.Context(), exchangeKey{}, x)) // net/http relies on the Body of r
		guarded.Body = x.body(&guarded.Trailer)
		defer func() { r.MultipartForm = guarded.MultipartForm }() // net/http removes its files
		next.ServeHTTP(response{x}, guarded)
		x.finish()
	})
}

// admit gives x a place, or answers it.
func (p *Port) admit(x *exchange) bool {
	p.passing.Add(1)
	defer p.passing.Add(-1)
	ok := p.take(x, costOf(x.r), true)
	if !ok {
		p.refuse(x)
	}
	return ok
}

// Pace precedes each read of a connection that has several requests under way. With HTTP/2, net/http starts a goroutine for
// each request that it reads. In a flood it does so faster than they can be refused, unless reading waits for that.
func (p *Port) Pace() {
	for i := 0; i < mostPauses && p.passing.Load() > mostPassing; i++ {
		time.Sleep(pacePause)
	}
}

// HeadSize is about the length of the line and the header of r.
func HeadSize(r *http.Request) int {
	size := len(r.RequestURI)
	for name, values := range r.Header {
		for _, value := range values {
			size += len(name) + len(value)
		}
	}
	return size
}

func costOf(r *http.Request) int {
	return requestCost + headCopies*HeadSize(r) + fieldCost*len(r.Header)
}

// refuse answers a request that has found no room. A client can stall that too, so after mostRefusals it gets no answer.
func (p *Port) refuse(x *exchange) {
	defer p.refusing.Add(-1)
	if p.refusing.Add(1) > mostRefusals && x.r.Context().Value(http.ServerContextKey) != nil {
		panic(http.ErrAbortHandler)
	}
	w := response{x}
	_ = w.SetWriteDeadline(time.Now().Add(closeTime)) // fails only for writers without a connection
	problem.Write(w, x.r, errNoRoom)
	_ = x.flush() // the client may have gone
}

// take adds n bytes to the place of x, and evicts stalled requests if that needs room.
func (p *Port) take(x *exchange, n int, isNew bool) bool {
	victims, ok := p.reserve(x, n, isNew)
	for _, v := range victims {
		v.interrupt()
	}
	if !ok || len(victims) > 0 {
		p.guard.Reached(Requests, "peer", x.r.RemoteAddr)
	}
	return ok
}

func (p *Port) reserve(x *exchange, n int, isNew bool) (victims []*exchange, ok bool) {
	limit := p.guard.sizes.Memory
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, running := p.running[x]; !running && !isNew {
		return nil, !x.place.evicted
	}
	for p.held-p.leaving+n > limit {
		v := p.chooseVictim(isNew)
		if v == nil {
			return victims, false
		}
		victims = append(victims, v)
	}
	p.held += n
	x.place.bytes += n
	if x.place.evicted { // it has chosen itself, since its response stalls
		p.leaving += n
		return victims, false
	}
	p.running[x] = struct{}{}
	return victims, true
}

// chooseVictim marks the request whose client is furthest behind as evicted; nil if no client is late. With anyUpload, one
// that waits for its body need not be late: a flood of them would else keep all room by being new. The caller holds mu.
func (p *Port) chooseVictim(anyUpload bool) (victim *exchange) {
	if p.leaving > p.guard.sizes.Memory/2 {
		return nil
	}
	now := time.Now().UnixNano()
	var earliest int64
	seen := 0
	for x := range p.running { // in random order
		seen++
		enough := seen > candidates && victim != nil
		if enough || seen > 8*candidates {
			break
		}
		due := x.in.due.Load()
		stalls := due != 0 && (anyUpload || due < now)
		if !stalls {
			due = x.out.due.Load()
			stalls = due != 0 && due < now
		}
		if !stalls {
			continue
		}
		if victim == nil || due < earliest {
			victim, earliest = x, due
		}
	}
	if victim != nil {
		victim.place.evicted = true
		p.leaving += victim.place.bytes
		delete(p.running, victim)
	}
	return victim
}

// EvictStalled ends a request whose client is late, and reports whether there was one.
func (p *Port) EvictStalled() bool {
	p.mu.Lock()
	victim := p.chooseVictim(false)
	p.mu.Unlock()
	if victim != nil {
		victim.interrupt()
	}
	return victim != nil
}

// release frees the place of x. It may be called again.
func (p *Port) release(x *exchange) {
	p.passing.Add(1)
	defer p.passing.Add(-1)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.held -= x.place.bytes
	if x.place.evicted {
		p.leaving -= x.place.bytes
	}
	x.place.bytes = 0
	delete(p.running, x)
}

// BecomeStream stops counting the memory of r, since the limits of event streams apply to it from now on.
func BecomeStream(r *http.Request) {
	if x := exchangeOf(r); x != nil {
		x.port.release(x)
	}
	VisitOf(r.Context()).release(requestMemory)
}

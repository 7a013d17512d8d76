package history

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// History records operations and checks them as they end. It may be used from any
// goroutine.
type History struct {
	born   time.Time
	within time.Duration  // see Within
	last   atomic.Uint64  // Value of the newest Put
	puts   map[Value]bool // the Puts that have begun; replaces last in Check
	final  atomic.Bool

	keys sync.Map // string to *register; a key is never taken out

	mu       sync.Mutex // held for a few instructions
	report   Report
	listings []*Listing // under way
}

// New makes a History. It begins now, with no values under any key.
func New() *History {
	return &History{born: time.Now(), within: forever, report: Report{Faults: map[Fault]uint64{}}}
}

// Within declares that a write which ends as Maybe takes effect within d of its start, or before
// its end, or never. Acknowledged writes that begin after that are newer. Call it before the
// first Begin.
func (h *History) Within(d time.Duration) { h.within = d }

// latest returns the last time at which o, a Maybe write, may take effect.
func (h *History) latest(o *Op) time.Duration {
	if h.within >= forever-o.Start {
		return forever
	}
	return max(o.End, o.Start+h.within)
}

// now is the time since the History was made.
func (h *History) now() time.Duration { return time.Since(h.born) }

// Begin notes an operation that is about to begin. A Put is given a Value.
func (h *History) Begin(client int, key string, kind Kind) *Call {
	c := &Call{Op: Op{Client: client, Key: key, Kind: kind}, history: h}
	if kind == Put {
		c.Value = Value(h.last.Add(1))
	}
	r := h.register(key)
	r.mu.Lock()
	defer r.mu.Unlock()
	c.Start = h.now()
	r.begin(c)
	return c
}

// Done notes that the operation has ended, and checks it. A Get's Value must be set
// before. It must be called once.
func (c *Call) Done(outcome Outcome) {
	c.Outcome = outcome
	c.history.end(c, c.history.now)
}

func (h *History) end(c *Call, now func() time.Duration) {
	r := h.register(c.Key)
	r.mu.Lock()
	c.End = now()
	var v *Violation
	if c.Kind == Get && c.Outcome == OK && !h.begun(c.Value) {
		v = violation(Phantom, &c.Op)
		c.Outcome = Failed // it tells nothing about others
	}
	if other := r.end(c, h.final.Load(), h.floor()); v == nil {
		v = other
	}
	r.mu.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.report.count(&c.Op)
	h.report.note(v)
}

// begun reports whether the Put of v has begun.
func (h *History) begun(v Value) bool {
	if h.puts != nil {
		return v == None || h.puts[v]
	}
	return uint64(v) <= h.last.Load()
}

// Final says that no write is under way any more and that the cluster has converged: an
// acknowledged Put that is not read from now on is lost.
func (h *History) Final() { h.final.Store(true) }

// Keys calls f with every key of the history, in no order, until f returns false.
func (h *History) Keys(f func(key string) bool) {
	h.keys.Range(func(k, _ any) bool { return f(k.(string)) })
}

// Report is the verdict so far.
func (h *History) Report() Report {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.report
	r.Faults = maps.Clone(r.Faults)
	r.Violations = slices.Clone(r.Violations)
	return r
}

func (h *History) register(key string) *register {
	if r, ok := h.keys.Load(key); ok {
		return r.(*register)
	}
	r, _ := h.keys.LoadOrStore(key, newRegister())
	return r.(*register)
}

// Check is the verdict on operations that were recorded elsewhere, in any order.
// One that had not ended has the outcome Maybe.
func Check(ops []Op) Report { return check(ops, forever) }

// check is Check where writes take effect within a time.
func check(ops []Op, within time.Duration) Report {
	h := New()
	h.Within(within)
	h.puts = map[Value]bool{}
	calls := make([]*Call, len(ops))
	type event struct {
		at   time.Duration
		ends bool
		i    int
	}
	var events []event
	for i, o := range ops {
		calls[i] = &Call{Op: o, history: h}
		events = append(events, event{o.Start, false, i}, event{max(o.Start, o.End), true, i})
	}
	slices.SortStableFunc(events, func(a, b event) int {
		if d := cmp.Compare(a.at, b.at); d != 0 || a.ends == b.ends {
			return d
		}
		if b.ends { // at equal times starts sort first, so the operations overlap
			return -1
		}
		return 1
	})
	for _, e := range events {
		c := calls[e.i]
		if e.ends {
			h.end(c, func() time.Duration { return e.at })
		} else {
			h.puts[c.Value] = h.puts[c.Value] || c.Kind == Put
			h.register(c.Key).begin(c)
		}
	}
	return h.Report()
}

// Listing is a listing of keys that is under way. One goroutine at a time uses it.
type Listing struct {
	history *History
	client  int
	start   time.Duration
	seen    map[string]bool
}

// List notes that a listing is about to begin.
func (h *History) List(client int) *Listing {
	h.mu.Lock()
	defer h.mu.Unlock()
	l := &Listing{history: h, client: client, start: h.now(), seen: map[string]bool{}}
	h.listings = append(h.listings, l)
	return l
}

// floor returns the start of the oldest listing in progress. Any future listing starts after all
// operations that have ended.
func (h *History) floor() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	floor := forever
	for _, l := range h.listings {
		floor = min(floor, l.start)
	}
	return floor
}

// Key notes a key that was listed. Keys that were never written are ignored.
func (l *Listing) Key(key string) {
	if _, ok := l.history.keys.Load(key); !ok {
		return
	}
	if l.seen[key] {
		l.note(l.wrong(Duplicate, key, nil))
	}
	l.seen[key] = true
}

// End checks the listing; complete says whether it claimed to be complete.
func (l *Listing) End(complete bool) {
	h := l.history
	h.keys.Range(func(k, r any) bool {
		key := k.(string)
		if l.seen[key] || complete {
			l.note(l.check(key, r.(*register)))
		}
		return true
	})
	h.mu.Lock()
	defer h.mu.Unlock()
	h.report.Listings++
	h.listings = slices.DeleteFunc(h.listings, func(x *Listing) bool { return x == l })
}

// check is what is wrong with what the listing says of a key.
func (l *Listing) check(key string, r *register) *Violation {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l.seen[key] {
		if by := r.present(l.start); by != nil {
			if by.end == never {
				return l.wrong(Phantom, key, by)
			}
			return l.wrong(Resurrected, key, by)
		}
		return nil
	}
	o := Op{Client: l.client, Key: key, Kind: Get, Start: l.start, End: l.history.now()}
	if v := r.read(&o, false); v != nil {
		v.Fault = Missing
		return v
	}
	return nil
}

func (l *Listing) wrong(f Fault, key string, by *write) *Violation {
	v := violation(f, &Op{Client: l.client, Key: key, Kind: Get, Start: l.start, End: l.history.now()})
	if by != nil {
		v.add(by)
	}
	return v
}

func (l *Listing) note(v *Violation) {
	l.history.mu.Lock()
	defer l.history.mu.Unlock()
	l.history.report.note(v)
}

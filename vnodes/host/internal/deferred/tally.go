package deferred

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/tally"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// For the metrics, a runner counts its replica's waiting calls and marks (records that flag stuck workflow runs) in the
// background, so that a scrape reads no records. Followers count too, and so have the figures ready when another
// replica fails.
const (
	// The pause between two counts grows with the records that were read, which bounds their share of a processor.
	shortestCountPause = 5 * time.Second
	longestCountPause  = 2 * time.Minute
	pausePerRecord     = 500 * time.Microsecond

	// A count reads the calls that are due within calls.RetryHorizon, and then laterRecords more. The rest may be
	// millions of timers that are not due.
	laterRecords = 256
)

// counting is the state of a runner's counts.
type counting struct {
	source   *tally.Source // nil before the first count
	searched bool          // the store was searched since the last count began; its file may be new, so last is void
	busy     atomic.Bool   // a count is under way, and owns the fields below

	next time.Time
	last *count

	remote atomic.Pointer[map[exchange.Kind]remoteStock] // that of last, for any goroutine
}

// countIfDue starts a count, if it is time for one. A runner that ends within seconds never counts.
func (r *runner) countIfDue() {
	c := &r.counting
	if c.busy.Load() || r.needsSearch || time.Now().Before(c.next) {
		return
	}
	if c.source == nil {
		c.source = r.Tally.AddSource(r.v.Service.Name, func() bool { return r.part.reports(r.v) })
	}
	if c.searched {
		c.last = nil
		c.searched = false
	}
	c.busy.Store(true)
	lanes := r.sender.undelivered()
	maps.Copy(lanes, r.lanes)
	r.Tasks.Go(func() {
		defer c.busy.Store(false)
		read := r.publishCount(lanes)
		c.next = time.Now().Add(min(max(time.Duration(read)*pausePerRecord, shortestCountPause), longestCountPause))
	})
}

// countSoon is called after a search of the store, which may find calls from before a restart or in a copied file. It
// invalidates the last count, and makes the first count due at once.
func (r *runner) countSoon() {
	r.counting.searched = true
	if r.counting.source == nil {
		r.counting.next = time.Time{}
	}
}

func (r *runner) endCounts() { r.Tally.RemoveSource(r.counting.source) }

// publishCount brings the slot's figures up to date, and returns how many records it has read: none if the last count
// is still valid.
func (r *runner) publishCount(lanes calls.Cursors) (read int) {
	now := r.Now()
	n := &count{r: r, lanes: lanes, now: hidden.Time(now), appends: r.v.Store.AppendCount(), validUntil: math.MaxUint64}
	if last := r.counting.last; last == nil || !last.standsFor(n) {
		if err := n.take(); err != nil {
			r.Log.Debug("deferred calls not counted", "service", r.v.Service.Name, "partition", r.v.ID.Partition, "err", err)
			return n.read
		}
		r.counting.last = n
		r.counting.remote.Store(&n.remote)
	}
	r.counting.source.Publish(&r.counting.last.Stock, now)
	return n.read
}

// count is one scan of a replica's stored calls, with its results.
type count struct {
	tally.Stock
	r       *runner // the count reads only its constant fields
	lanes   calls.Cursors
	now     uint64
	appends uint64 // the store's AppendCount before the scan, to detect later writes

	validUntil uint64 // when the results go stale without any write: a call falls due, or a mark expires
	read       int    // how many records the scan has read

	remote map[exchange.Kind]remoteStock // nil unless the service has tasks on workers
}

// standsFor reports whether n is still valid, so that the count later need not scan the store.
func (n *count) standsFor(later *count) bool {
	return n.appends == later.appends && n.now <= later.now && later.now < n.validUntil && maps.Equal(n.lanes, later.lanes)
}

func (n *count) take() error {
	if err := n.r.v.Store.Sync(); err != nil { // scans see only durable records
		return err
	}
	if slices.ContainsFunc(n.r.v.Service.TaskPolicies(), func(p taskcall.Policy) bool { return p.Remote }) {
		n.remote = make(map[exchange.Kind]remoteStock)
	}
	n.Backlog = n.r.observer.counts.get(n.r.v).Fullness()
	for l, from := range n.lanes {
		if err := n.scan(l, from, n.horizon(), n.addCall); err != nil {
			return err
		}
	}
	return n.scan(hidden.Queue, calls.MarkTime, math.MaxUint64, n.addMark)
}

// horizon is the due time up to which a count reads all calls. A failed task whose retry is due later is counted from a
// separate record, its note: see addNote.
func (n *count) horizon() uint64 { return n.now + uint64(calls.RetryHorizon.Microseconds()) }

// scan passes the calls of a lane from a time on to add, and stops laterRecords after the horizon.
func (n *count) scan(l hidden.Lane, from, horizon uint64, add func(*calls.Call) error) (err error) {
	var c calls.Call
	later := 0
	failed := n.r.v.Store.Ascend(l.From(from), func(key []byte, record vnodes.Record) bool {
		in, due, _ := hidden.Waiting(key)
		if in != l {
			return false
		}
		n.read++
		if due > horizon {
			later++
		}
		if later > laterRecords {
			n.validUntil = min(n.validUntil, due)
			return false
		}
		if record.Deleted() {
			return true
		}
		c, err = calls.Parse(key, record.Value)
		if err == nil {
			err = add(&c)
		}
		return err == nil
	})
	return cmp.Or(failed, err)
}

func (n *count) addCall(c *calls.Call) error {
	svc := n.r.v.Service
	if target, isOutbox := c.Lane.Target(); isOutbox {
		svc = n.r.Services[target]
	}
	if svc == nil || c.Kind == calls.Chore {
		return nil
	}
	running := c.Claim.Token != 0
	if c.Time > n.now {
		n.validUntil = min(n.validUntil, c.Time)
	} else if !running {
		n.AddWaiting(n.r.v.TallyOf(svc, c), time.UnixMicro(int64(c.Time)))
	}
	if n.remote != nil && c.Lane == hidden.Tasks && c.Time <= n.now {
		n.addRemote(c)
	}
	recovers := n.recoveryOf(c)
	if recovers > n.now {
		n.validUntil = min(n.validUntil, recovers)
	}
	switch {
	case !c.HasFailed(), c.Lane.IsOutbox(): // a message's failures in an outbox are of its delivery, not of its handler
	case recovers <= n.now:
	case c.Kind == calls.Task && c.Lane == hidden.Queue && c.Time > n.horizon():
		// Such a task is normally counted from its note, but release 5 has written none.
		n.AddFailing(n.r.v.TallyOf(svc, c), time.UnixMicro(int64(c.ID)), c.Tries, c.Error)
	default:
		n.AddRetrying(n.r.v.TallyOf(svc, c), time.UnixMicro(int64(c.ID)), c.Tries, c.Error)
	}
	return nil
}

// recoveryOf returns when the running retry of a task will have run so long that the task counts as recovered;
// math.MaxUint64 for never. The record does not say when the try began, so its due time stands for that.
func (n *count) recoveryOf(c *calls.Call) uint64 {
	if c.Claim.Token == 0 || !c.HasFailed() {
		return math.MaxUint64
	}
	policy, _ := n.r.v.Service.TaskPolicy(c.Body) // an undeclared task gets the zero policy, and never counts as recovered
	running, ok := policy.RecoversAfter(c.Tries)
	if !ok {
		return math.MaxUint64
	}
	return c.Time + uint64(running.Microseconds())
}

func (n *count) addMark(c *calls.Call) error {
	if f, isNote := c.Failing(); isNote {
		n.addNote(c, &f)
		return nil
	}
	m, err := c.Mark()
	if err == nil && m.Until > n.now {
		n.validUntil = min(n.validUntil, m.Until)
		n.AddStuck(n.r.Tally.Cause(tally.Cause{Service: n.r.v.Service.Name, Workflow: m.Workflow, State: m.State, Method: m.Method}))
	}
	return err
}

func (n *count) addNote(c *calls.Call, f *txstate.Failing) {
	until := hidden.Time(f.Until)
	if until <= n.now {
		return
	}
	n.validUntil = min(n.validUntil, until)
	if until > n.horizon() && !c.IsOwnNote() {
		n.AddRetrying(n.r.v.TallyOfTask(f.Task), f.Since, f.Count, f.LastError)
	} else {
		n.AddFailing(n.r.v.TallyOfTask(f.Task), f.Since, f.Count, f.LastError)
	}
}

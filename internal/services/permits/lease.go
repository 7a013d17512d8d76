package permits

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/services/taskcall"
)

// A node that is cut off may go on running tries, and the keeper cannot tell that from a crash. So each record has a lease.
// The keeper deletes a record when it has heard nothing of it for that long. The desk uses a permit for a margin less,
// counted from when it sent the last answered sync that has named it. A permit that has lapsed starts no try, and its
// running try is interrupted.
//
// A desk may also claim a record: have it written without asking. It does so only for a permit that it holds already: one
// that needs another lease, one that it has adopted with a worker's try, and one of which the keeper has no record. A claim
// extends the lease only once it is committed. So either the try has been covered without a gap, or it has been interrupted
// for good, and the record merely counts one try too many.
const (
	// nodeLease is the lease for a try on a node. Less the margin, that is how long any try goes on without its leader.
	nodeLease = 12 * time.Second
	// workerLease is the lease for a try on a worker, unless its WorkerTimeout is longer.
	workerLease = taskcall.MinWorkerTimeout
	// drainLease is the least lease while the home is about to lose its majority to a planned restart.
	drainLease = time.Minute

	// margin covers the time that a desk takes to notice a lapse, and that the function takes to return.
	margin = 2 * time.Second
	// workerMargin replaces it for a worker. A worker's own lease is 10 s shorter than its WorkerTimeout. The 3 s between
	// the two let a permit that was renewed a moment ago cover all of that.
	workerMargin = 7 * time.Second

	renewEvery = time.Second
)

// firstLease returns the lease with which the desk's permits are granted.
func (r *Rule) firstLease() time.Duration {
	if r.Remote {
		return workerLease
	}
	return nodeLease
}

// longestLease returns the longest lease that a try of the task may have. The last release may have run it on workers.
func (r *Rule) longestLease(replicas Replicas) time.Duration {
	longest := max(workerLease, r.WorkerTimeout)
	if replicas != Enough {
		return max(longest, drainLease)
	}
	return longest
}

// holding is a permit that a desk holds. The limiter's mutex guards it, except for the timing.
type holding struct {
	timing
	group *deskGroup
	taken bool // a partition has it

	number  uint64        // of its record; 0 if it has never had one
	need    time.Duration // the lease that its try needs
	lease   time.Duration // the record has at least that; 0 while it is not known to exist
	ends    time.Time     // when it lapses
	adopted uint64        // its number among the desk's adoptions; 0 if the keeper has granted it
	claimed chan struct{} // nil, or to be closed when the record has the lease that is needed

	lapsed bool
	ctx    context.Context // ends when it lapses; nil until somebody needs it
	cancel context.CancelFunc
}

func (h *holding) context() context.Context {
	if h.ctx == nil {
		h.ctx, h.cancel = context.WithCancel(context.Background())
	}
	if h.lapsed {
		h.cancel()
	}
	return h.ctx
}

func (h *holding) lapse() {
	h.lapsed = true
	if h.cancel != nil {
		h.cancel()
	}
}

// extend notes that the keeper has answered a sync about the permit, which was sent at that time.
func (h *holding) extend(sent time.Time) { h.ends = later(h.ends, sent.Add(h.lease-margin)) }

// leases is what a desk has yet to tell the keeper about its records.
//
// The desk chooses the numbers of its records, upwards from a random one. So no loss in the home makes a number come back,
// and the desk can name the records of a reply that it has never got.
type leases struct {
	next       uint64 // the first number that is unused
	void       uint64 // so many numbers before it were for replies that have not arrived
	released   []uint64
	unrecorded line[*holding] // the permits to claim
	renewed    time.Time
	draining   bool
}

// firstNumber is not 0, and leaves room to count.
func firstNumber() uint64 { return 1 + rand.Uint64()>>1 }

func (s *leases) hasNews() bool { return s.void > 0 || len(s.released) > 0 || !s.unrecorded.empty() }

// record has the permit claimed with the next sync, if it needs a record.
func (d *desk) record(h *holding) {
	if d.rule.AtOnce > 0 && d.held.has(h) {
		d.leases.unrecorded.join(h)
	}
}

// noteDrain has all leases lengthened when a drain begins, and shortened when it is over.
func (d *desk) noteDrain(draining bool) {
	if d.leases.draining == draining {
		return
	}
	d.leases.draining = draining
	for _, h := range d.held.all() {
		d.record(h)
	}
}

// question is a sync that is under way, with the permits that it names.
type question struct {
	*syncing
	sent    time.Time
	renewed []*holding // as in Renewed
	claimed []*holding // as in Claimed
}

// ask adds the releases, claims and renewals that are due to a sync.
func (d *desk) ask(s *syncing, now time.Time) *question {
	q := &question{syncing: s, sent: now}
	ls := &d.leases
	s.Released = ls.released
	ls.released = nil
	for !ls.unrecorded.empty() && len(q.claimed) < permitsPerMessage {
		h := ls.unrecorded.next()
		q.claimed = append(q.claimed, h)
		s.Claimed = append(s.Claimed, d.claim(h, now))
	}
	if now.Sub(ls.renewed) >= renewEvery {
		ls.renewed = now
		for h := range d.held.places {
			if h.lease > 0 {
				q.renewed = append(q.renewed, h)
				s.Renewed = append(s.Renewed, h.number)
			}
		}
	}
	s.First = ls.next
	s.Void = ls.void
	return q
}

// claim returns the record that a permit needs. That may be written even if no answer comes, so a shorter lease counts at once.
func (d *desk) claim(h *holding, now time.Time) record {
	if h.number == 0 {
		h.number = firstNumber() // not the next one, which may follow numbers that are void
	}
	lease := h.need
	if d.leases.draining {
		lease = max(lease, drainLease)
	}
	h.lease = min(h.lease, lease)
	if latest := now.Add(lease - margin); h.ends.After(latest) {
		h.ends = latest
	}
	return record{Number: h.number, Group: h.group.name, Lease: lease}
}

// answered extends the leases that the keeper has confirmed.
func (d *desk) answered(q *question, unknown []uint64) {
	d.leases.void = 0
	slices.Sort(unknown)
	for _, h := range q.renewed {
		if _, lacks := slices.BinarySearch(unknown, h.number); lacks {
			h.lease = 0
			d.record(h)
		}
		h.extend(q.sent)
	}
	for i, h := range q.claimed {
		h.lease = q.Claimed[i].Lease
		h.extend(q.sent)
		if h.claimed != nil && h.lease >= h.need {
			close(h.claimed)
			h.claimed = nil
		}
	}
}

// granted gives a new permit the number and the lease of the record that the keeper has written for it.
func (d *desk) granted(h *holding, q *question) {
	if q.Report.Rule.AtOnce == 0 {
		return
	}
	h.number = d.leases.next
	d.leases.next++
	h.lease = q.Report.Rule.firstLease()
	h.extend(q.sent)
	if d.leases.draining {
		d.record(h)
	}
}

// unanswered has the next sync repeat what q has said, and delete the records that q may have been granted.
func (d *desk) unanswered(q *question) {
	ls := &d.leases
	ls.next += permitsPerMessage
	ls.void += permitsPerMessage
	ls.released = append(ls.released, q.Released...)
	ls.renewed = time.Time{}
	for _, h := range q.claimed {
		d.record(h)
	}
}

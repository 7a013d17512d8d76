package deferred

import (
	"bytes"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// A sequel is a try that a step claims for the worker whose outcome it stores: see package exchange. The step has picked its
// task like any other, so it obeys pauses, drains, ranks and AtOnce. Tasks with a Limit, a pace or a deadline wait for a poll
// instead, since they must begin at or by a certain time.

// sequels is a step's part in that. A step that has failed may be committed all the same, or may still be running. So the runner
// closes the list before it reads it, and removes the claims of a failed step again.
type sequels struct {
	offers []*taskTry // the tries whose outcomes the step stores, and whose workers offer their slots; the step uses them up

	mu      sync.Mutex // guards the rest
	closed  bool
	claimed []sequel
}

type sequel struct {
	exchange.Reservation
	task    calls.Call // without its claim
	timeout time.Duration
	tenure  tenure
}

// noteOffer has the next step look for a sequel of t, if its worker would take one.
func (ts *startedTasks) noteOffer(t *taskTry) {
	if t.executor.offeredSlot() == nil {
		return
	}
	if ts.sequels == nil {
		ts.sequels = new(sequels)
	}
	ts.sequels.offers = append(ts.sequels.offers, t)
}

// claimSequels claims those of the picked tasks whose keys have just got an outcome from a worker that offers its slot.
func (s *taskStep) claimSequels(store calls.Store) error {
	q := s.sequels
	for i := range s.Start {
		c := &s.Start[i]
		at := slices.IndexFunc(q.offers, func(t *taskTry) bool { return t.call.Bucket == c.Bucket && bytes.Equal(t.call.Key, c.Key) })
		if at < 0 {
			continue
		}
		policy, may := s.r.mayBeSequel(c)
		link := q.offers[at].executor.offeredSlot()
		if !may || link == nil {
			continue
		}
		key := c.RecordKey()
		reserved, ok := link.Reserve(s.r.kindOf(c, &policy), key, sizeOf(c, key))
		if !ok {
			continue
		}
		next := sequel{Reservation: reserved, task: *c, timeout: s.r.workerTimeout(&policy), tenure: s.tenure}
		if !q.add(&next) {
			return nil
		}
		if _, err := store.ClaimWithin(key, next.Token, next.timeout, 0); err != nil {
			return err
		}
		q.offers = slices.Delete(q.offers, at, at+1)
	}
	return nil
}

// mayBeSequel reports whether c is a remote task that no earlier try has a say in, and that may begin at any time.
func (r *runner) mayBeSequel(c *calls.Call) (policy taskcall.Policy, _ bool) {
	policy, _ = r.v.Service.TaskPolicy(c.Body) // a task that this release lacks is not remote
	class := tasks.ClassOf(c, &policy)
	declarer, declares := r.v.Service.Proto.(taskcall.RemoteDeclarer)
	if !declares || !class.Remote || class.Scope == tasks.Cluster || c.Claim.Token != 0 || c.LostTry != 0 {
		return policy, false
	}
	if _, has := c.Deadline(); has {
		return policy, false
	}
	prepared, err := declarer.Remotely().Prepare(c.Body)
	return policy, err == nil && !prepared.Spaced
}

// add returns false if the runner has given the step up.
func (q *sequels) add(next *sequel) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.closed {
		q.claimed = append(q.claimed, *next)
	}
	return !q.closed
}

// close returns all that the step has claimed, or will. q may be nil.
func (q *sequels) close() []sequel {
	if q == nil {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	return q.claimed
}

// findSequel returns the sequel of a task; nil if it is none.
func findSequel(all []sequel, c *calls.Call) *sequel {
	for i := range all {
		if task := &all[i].task; task.ID == c.ID && task.Identity() == c.Identity() {
			return &all[i]
		}
	}
	return nil
}

// startSequel is startTry for a sequel whose claim is committed. It hands the try on before the runner tells the worker that
// the outcome before it is stored.
func (r *runner) startSequel(t *taskTry, next *sequel) {
	r.Tries.End(t.entry)
	s := newStandIn(t)
	s.setTimeout(next.timeout)
	s.origin = voided
	t.Try = r.v.BeginTry(&t.call)
	if s.link.HandOn(next.Reservation, s.describeFor(t, &t.call), s.prepared.Args, s.timeout) {
		s.origin = handedOn
		t.countRepeat(&t.call)
	} else {
		t.End(errUndelivered)
	}
	r.launch(t, s)
}

// voidSequels removes the claims of a step whose tasks do not start, by tries that end as not started.
func (r *runner) voidSequels(all []sequel) {
	for i := range all {
		next := &all[i]
		c := &next.task
		t := newTry(r, c, &tries.Try{Began: r.partition(), Task: c.Identity(), Bucket: c.Bucket, Key: c.Key}, next.tenure)
		t.class = tasks.Class{Scope: tasks.Nowhere} // the step has given its place back
		s := newStandIn(t)
		s.origin = voided
		s.link.Void(next.Reservation)
		r.launch(t, s)
	}
}

package deferred

import (
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/places"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// claimAfter is how long a try runs before it claims its task, by having its token written into the task's record. A
// later try that finds the token knows that this one was interrupted. Shorter tasks are spared that write.
const claimAfter = 2 * time.Second

// taskStep is the part of a step (a leader's internal command) that handles tasks. The zero value is for a partition
// without tasks.
type taskStep struct {
	tasks.Step
	r        *runner // the step reads only its constant fields
	places   *places.Claim
	batch    tries.Batch // the entries in the node's table of tries, one for each task in Start
	tickets  []ticket    // the queue entry and the permit of each task in Queued
	check    []*taskTry  // the running tries to verify
	adopt    []tasks.Try // the claims of workers to look up
	sequels  *sequels    // nil unless a worker offers its slot
	surveyed *tenure     // the period of leadership for which Elsewhere and Doubted were found; nil if none

	decideTickets *sync.Once // settles the race between using the tickets and giving them up; nil unless stall.go watches

	// The step sets these.
	tenure tenure
	lastID uint64 // the partition's highest call ID; set only if tenure differs from surveyed
	picked bool
	event  uint64 // the value of observer.events for this step, if it has picked tasks

	invalid []*taskTry   // those of check that no longer count
	adopted []calls.Call // the tasks that have the claims of adopt
}

// taskMemory is what the taskSteps of one runner use in turn, so that planning one allocates nothing.
type taskMemory struct {
	running map[uint64]uint64
	places  places.Claim
	loads   [2]tasks.Load
	start   [1]calls.Call

	classOf   func(*calls.Call) tasks.Class
	takePlace func(tasks.Class) bool
	isServed  func(tasks.Class) bool
}

func (m *taskMemory) init(r *runner) {
	m.running = make(map[uint64]uint64)
	m.classOf = r.classOf
	m.takePlace = m.places.Take
	m.isServed = r.isServed
}

func (m *taskMemory) empty() {
	clear(m.running)
	clear(m.start[:])
}

// do verifies the running tries, and picks the tasks to start. It is the last part of a step, so that it starts no task
// which an earlier part has cancelled.
func (s *taskStep) do(store calls.Store, leader calls.Leader, cursors calls.Cursors) error {
	if s.r == nil {
		return nil
	}
	s.tenure = s.r.tenureOf(leader)
	_, mayRun := cursors[hidden.Tasks]
	if mayRun && s.tenure.relays {
		if err := s.claimLongTries(store); err != nil {
			return err
		}
	}
	for _, t := range s.check {
		if !t.counts(store) {
			s.invalid = append(s.invalid, t)
		}
	}
	if err := s.findAdoptions(store); err != nil {
		return err
	}
	switch {
	case s.surveyed == nil || *s.surveyed != s.tenure:
		s.lastID = store.LastID()
	case mayRun && !s.r.Tries.Held():
		return s.pick(store, leader)
	}
	return nil
}

func (s *taskStep) claimLongTries(store calls.Store) error {
	for _, t := range s.check {
		if !t.executor.belongsToNode() || time.Since(t.began) < claimAfter || s.ClaimBytes >= tasks.MaxClaimBytes {
			continue
		}
		if value, there := store.Tx.Get(t.key); !there || calls.ClaimOf(value).Token != 0 {
			continue
		}
		s.ClaimBytes += tasks.ClaimSize(&t.call)
		if _, err := store.Claim(t.key, t.entry.Token); err != nil {
			return err
		}
	}
	return nil
}

// pick finds the tasks to start, and registers their tries in the node's table. Where an earlier try may still run, it
// writes the new try's token into the task's record, which invalidates the earlier one.
func (s *taskStep) pick(store calls.Store, leader calls.Leader) error {
	if first := s.r.firstNewTask(leader.Writes()); first != 0 {
		s.Backlog.Notice(first)
	}
	s.event = s.r.observer.events + 1
	s.keepTickets()
	if err := s.Pick(store); err != nil {
		return err
	}
	entries := make([]*tries.Try, len(s.Start))
	for i := range s.Start {
		c := &s.Start[i]
		entries[i] = &tries.Try{Began: s.r.partition(), Task: c.Identity(), Bucket: c.Bucket, Key: c.Key}
	}
	s.picked = s.batch.Add(entries)
	for i := range s.Start {
		c := &s.Start[i]
		if !s.picked || !s.MustClaim(c) || s.ClassOf(c).Remote { // a stand-in claims its task when it has a poll
			continue
		}
		claimed, err := store.Claim(c.RecordKey(), entries[i].Token)
		if err != nil {
			return err
		}
		c.Claim = claimed.Claim
		c.Error = claimed.Error
	}
	if s.sequels != nil && s.picked && len(s.Outcomes) == 0 { // a sequel tells its worker that the outcome is stored
		return s.claimSequels(store)
	}
	return nil
}

// revoke frees the places, table entries, permits and claims that the step has reserved, when its tasks will not start after
// all.
func (s *taskStep) revoke() {
	if s.r != nil {
		s.places.Revoke()
		s.batch.Revoke()
		s.r.tasks.returnTickets(s)
		s.r.voidSequels(s.sequels.close())
	}
}

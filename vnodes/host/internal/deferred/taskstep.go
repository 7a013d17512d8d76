package deferred

import (
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/places"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// claimAfter is how long a try runs before it claims its task, so that the next one can tell if it was interrupted.
// A shorter task costs no write for that.
const claimAfter = 2 * time.Second

// taskStep is what a step does about tasks. The zero value is for a partition without tasks.
type taskStep struct {
	tasks.Step
	r        *runner // the step reads only its constant fields
	places   *places.Claim
	batch    tries.Batch // an entry for each of Start
	tickets  []ticket    // one for each of Queued
	check    []*taskTry  // the step leaves those that no longer count
	surveyed *tenure     // for which Elsewhere and Doubted hold; nil if there is none

	decideTickets *sync.Once // whether the step keeps or forfeits them; nil unless it is watched for a stall

	// The step sets these.
	tenure tenure
	lastID uint64 // the partition's, if the tenure is not the surveyed one
	picked bool
	event  uint64 // which of observer.events it is, if it has picked
}

// do is the last part of a step, so that it starts no task which an earlier part has cancelled.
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
	s.check = slices.DeleteFunc(s.check, func(t *taskTry) bool { return store.Admits(t.key, t.entry.Token) })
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
		if time.Since(t.began) < claimAfter || s.ClaimBytes >= tasks.MaxClaimBytes {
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

// pick finds the tasks to start, lists them in the node's table, and fences their earlier tries.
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
		if !s.picked || !s.MustClaim(c) {
			continue
		}
		claimed, err := store.Claim(c.RecordKey(), entries[i].Token)
		if err != nil {
			return err
		}
		c.Claim = claimed.Claim
		c.Error = claimed.Error
	}
	return nil
}

// revoke frees what the step has taken for tasks that do not start.
func (s *taskStep) revoke() {
	if s.r != nil {
		s.places.Revoke()
		s.batch.Revoke()
		s.r.tasks.returnTickets(s)
	}
}

package tally

import (
	"sync"
	"time"
)

// Stock is what waits in one slot. The zero value is empty.
type Stock struct {
	Backlog float64 // the used share of the partition's room for calls

	queues map[*Method]queue
	stuck  map[Cause]int64
}

// queue is the stored calls of one method.
type queue struct {
	waiting  int64
	firstDue time.Time

	retrying     int64
	failingAt    time.Time // when the first of them counts as one that keeps failing; zero if there is none
	failingSince time.Time // when that call began
	text         string    // its last error

	newestSince time.Time // when the youngest call that has failed began
	newestText  string    // its last error
}

func (s *Stock) set(m *Method, q queue) {
	if s.queues == nil {
		s.queues = make(map[*Method]queue)
	}
	s.queues[m] = q
}

// AddWaiting counts a call that is due and does not run yet.
func (s *Stock) AddWaiting(m *Method, due time.Time) {
	q := s.queues[m]
	q.waiting++
	if q.waiting == 1 || due.Before(q.firstDue) {
		q.firstDue = due
	}
	s.set(m, q)
}

// AddRetrying counts a call that has failed, and has tries left.
func (s *Stock) AddRetrying(m *Method, since time.Time, tries int, lastError string) {
	q := s.queues[m]
	q.retrying++
	s.set(m, q)
	s.AddFailing(m, since, tries, lastError)
}

// AddFailing is AddRetrying for a call that is not to be counted, or has been.
func (s *Stock) AddFailing(m *Method, since time.Time, tries int, lastError string) {
	at := since.Add(failingAge)
	if tries >= failingTries {
		at = since.Add(failingTime)
	}
	q := s.queues[m]
	if q.failingAt.IsZero() || at.Before(q.failingAt) {
		q.failingAt = at
		q.failingSince = since
		q.text = lastError
	}
	if since.After(q.newestSince) {
		q.newestSince = since
		q.newestText = lastError
	}
	s.set(m, q)
}

// AddStuck counts a run that needs an operator. c is a result of Board.Cause.
func (s *Stock) AddStuck(c Cause) {
	if s.stuck == nil {
		s.stuck = make(map[Cause]int64)
	}
	s.stuck[c]++
}

// growthTime is the least age of the stock that a queue's growth is measured against.
const growthTime = time.Minute

// Source is a slot that publishes its stock.
type Source struct {
	service string
	reports func() bool

	mu                     sync.Mutex
	latest, nextBase, base reading
}

// reading is a stock at a moment of cluster time.
type reading struct {
	Stock
	at time.Time
}

// AddSource lists a slot of a service. reports says whether this replica is the one that speaks for its partition now.
func (b *Board) AddSource(service string, reports func() bool) *Source {
	s := &Source{service: service, reports: reports}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.sources == nil {
		b.sources = make(map[*Source]struct{})
	}
	b.sources[s] = struct{}{}
	return s
}

// RemoveSource forgets a slot's stock. s may be nil.
func (b *Board) RemoveSource(s *Source) {
	if s == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.sources, s)
}

// Publish replaces the slot's stock, which must not change afterwards.
func (s *Source) Publish(stock *Stock, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latest = reading{*stock, now}
	switch {
	case s.base.at.IsZero(): // what a restart finds has not grown
		s.base = s.latest
		s.nextBase = s.latest
	case now.Sub(s.nextBase.at).Abs() >= growthTime:
		s.base = s.nextBase
		s.nextBase = s.latest
	}
}

func (s *Source) read() (latest, base reading) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.latest, s.base
}

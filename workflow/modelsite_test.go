package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/typed"
)

// This file is the other system that the tasks of modelworkers_test.go call. It records each try, and judges them at the end.

type workOrder struct {
	Name         string // of the step
	Queue        string
	Value        int
	Takes        time.Duration
	FailsAtFirst bool
}

// outcomeNote says that a step has ended without a result: by a cancel, or with ErrMayHaveRun.
type outcomeNote struct {
	Order   string
	GivenUp bool
	At      time.Time `json:"-"` // when the site has heard of it
}

// onNodes stands for the worker of a task that is not remote.
const onNodes = "a node"

// workerLease is the least time after which a silent worker counts as lost.
const workerLease = 20 * time.Second

// siteTry is one call of a task's function.
type siteTry struct {
	workOrder
	task         typed.Task[workOrder, int]
	id, worker   string
	began, ended time.Time
	err          error
}

func (try *siteTry) runsAt(at time.Time) bool {
	return !try.began.After(at) && (try.ended.IsZero() || try.ended.After(at))
}

func (try *siteTry) String() string {
	return fmt.Sprintf("%s of %q on %s, from %s to %s (%v)", try.task.Name, try.Name, try.worker, clockTime(try.began), clockTime(try.ended), try.err)
}

func clockTime(at time.Time) string { return at.UTC().Format("15:04:05.000") }

// trouble is a time in which a worker may have been unable to report.
type trouble struct {
	worker      string // empty for all
	breaksLinks bool
	replaces    bool // another cluster goes on, which need not adopt a try
	forgets     bool // that cluster may not know what has begun meanwhile
	from, to    time.Time
}

func (d trouble) overlaps(from, to time.Time) bool {
	return !d.from.After(to) && !d.to.Before(from)
}

type site struct {
	limit int // the Limit.AtOnce of render, for each queue

	mu       sync.Mutex
	tries    []*siteTry // in the order of their starts
	notes    []outcomeNote
	troubles []trouble
}

func (s *site) locked(fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fn()
}

var errNotYet = errors.New("not yet")

func (s *site) function(task typed.Task[workOrder, int], worker string) func(context.Context, typed.Run, workOrder) (int, error) {
	return func(ctx context.Context, run typed.Run, order workOrder) (_ int, err error) {
		try := &siteTry{workOrder: order, task: task, id: run.ID, worker: worker}
		s.locked(func() {
			try.began = time.Now()
			s.tries = append(s.tries, try)
		})
		defer s.locked(func() { try.ended, try.err = time.Now(), err })
		if order.FailsAtFirst && run.Attempt == 1 {
			return 0, errNotYet
		}
		select {
		case <-time.After(order.Takes):
			return 2 * order.Value, nil
		case <-ctx.Done():
			time.Sleep(500 * time.Millisecond) // whoever does not wait for the function is seen
			return 0, ctx.Err()
		}
	}
}

func (s *site) onNoteOutcome(_ context.Context, _ typed.Run, note outcomeNote) (none, error) {
	note.At = time.Now()
	s.locked(func() { s.notes = append(s.notes, note) })
	return none{}, nil
}

// during notes the time of some actions as d.
func (s *site) during(d trouble, actions ...func()) {
	d.from = time.Now()
	for _, act := range actions {
		act()
	}
	d.to = time.Now()
	s.locked(func() { s.troubles = append(s.troubles, d) })
}

// earliestHandOver returns when a node may have sent the try. After a fault of the worker's links, TCP delivers it seconds later.
func (s *site) earliestHandOver(try *siteTry) time.Time {
	for _, d := range s.troubles {
		if d.breaksLinks && (d.worker == "" || d.worker == try.worker) && d.overlaps(try.began.Add(-workerLease), try.began) {
			return try.began.Add(-workerLease)
		}
	}
	return try.began
}

// isForgotten reports whether a restore may have gone back to before the try.
func (s *site) isForgotten(try *siteTry) bool {
	return slices.ContainsFunc(s.troubles, func(d trouble) bool {
		return d.forgets && d.overlaps(s.earliestHandOver(try), try.began)
	})
}

// isOfFormerCluster reports whether the cluster that has begun a try may have been replaced before some time.
func (s *site) isOfFormerCluster(try *siteTry, before time.Time) bool {
	return slices.ContainsFunc(s.troubles, func(d trouble) bool { return d.replaces && d.overlaps(s.earliestHandOver(try), before) })
}

// wasDisturbed reports whether the worker of a try may have been unable to report on it before some time.
func (s *site) wasDisturbed(try *siteTry, before time.Time) bool {
	return slices.ContainsFunc(s.troubles, func(d trouble) bool {
		return (d.worker == "" || d.worker == try.worker) && d.overlaps(try.began, before)
	})
}

func (s *site) judge(t *testing.T) {
	s.mu.Lock()
	defer s.mu.Unlock()
	latest := make(map[string]*siteTry)
	for i, try := range s.tries {
		if try.Queue != "" && !slices.Contains(queuesOf[try.worker], try.Queue) {
			t.Errorf("%v: that worker lacks the queue %s", try, try.Queue)
		}
		if earlier := latest[try.id]; earlier != nil {
			if why := s.faultOfRepeat(earlier, try); why != "" {
				t.Errorf("%s:\n%v\n%v", why, earlier, try)
			}
		}
		latest[try.id] = try
		if others := s.sharingLimit(try, s.tries[:i]); s.limit > 0 && len(others) >= s.limit {
			t.Errorf("%v has exceeded its Limit, beside %v", try, others)
		}
	}
	for _, note := range s.notes {
		s.judgeOutcome(t, note)
	}
	t.Logf("the site has seen %d tries of %d tasks, and %d steps without a result", len(s.tries), len(latest), len(s.notes))
}

// faultOfRepeat returns why next should not have followed another try of its task; empty if it may.
func (s *site) faultOfRepeat(earlier, next *siteTry) string {
	switch {
	case s.isForgotten(earlier):
		return ""
	case earlier.Value != next.Value:
		return "the tasks of two runs have one ID"
	case earlier.task.AtMostOnce:
		return "a task with AtMostOnce has started twice"
	case s.isOfFormerCluster(earlier, next.began):
		return ""
	case earlier.runsAt(next.began):
		return "two tries of a task have overlapped"
	case earlier.err == errNotYet:
		return ""
	case !s.wasDisturbed(earlier, next.began):
		return "a try was repeated although its worker could report"
	case earlier.err == nil && next.began.Sub(earlier.began) < workerLease:
		return "a try was repeated before its lease had ended"
	}
	return ""
}

// sharingLimit returns those of the earlier tries that were running in the group of try when that began.
func (s *site) sharingLimit(try *siteTry, earlier []*siteTry) (running []*siteTry) {
	for _, other := range earlier {
		inGroup := try.task == render && other.task == render && other.Queue == try.Queue
		if inGroup && other.runsAt(try.began) && !s.isOfFormerCluster(other, try.began) {
			running = append(running, other)
		}
	}
	return running
}

func (s *site) judgeOutcome(t *testing.T, note outcomeNote) {
	for _, try := range s.tries {
		switch {
		case try.Name != note.Order, try.worker == onNodes, s.isOfFormerCluster(try, note.At):
		case try.ended.IsZero() || try.ended.After(note.At):
			t.Errorf("%v: its step had ended at %s", try, clockTime(note.At))
		case note.GivenUp && !s.wasDisturbed(try, note.At):
			t.Errorf("%v: its step has got ErrMayHaveRun, although its worker could report", try)
		}
	}
}

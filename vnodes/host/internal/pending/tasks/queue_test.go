package tasks

import (
	"slices"
	"testing"

	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

func entryAt(time uint64, tries int, group string) *Entry {
	return NewEntry(&calls.Call{Lane: hidden.Tasks, Time: time, ID: time, Tries: tries}, new(taskcall.Policy), group, time)
}

func TestQueueAlternatesFirstTriesAndRetries(t *testing.T) {
	var q Queue
	q.Add(entryAt(9, 0, "other"))
	for range 2 { // as by a repeated scan
		for time, tries := range []int{1, 1, 1, 1, 0, 0} {
			q.Add(entryAt(uint64(time), tries, "a"))
		}
	}
	var order []uint64
	for q.Waiting("a") > 0 {
		e := q.Take("a")
		if q.First() > e.time {
			t.Fatalf("the first task is said to be at %d, but one is at %d", q.First(), e.time)
		}
		order = append(order, e.time)
		q.Remove(e)
	}
	if want := []uint64{4, 0, 5, 1, 2, 3}; !slices.Equal(order, want) {
		t.Errorf("got %v, want %v", order, want)
	}
	if groups := slices.Collect(q.Groups()); !slices.Equal(groups, []string{"other"}) {
		t.Errorf("the groups %q are left", groups)
	}
}

func TestTakenTaskKeepsItsPlace(t *testing.T) {
	var q Queue
	for time := range uint64(3) {
		q.Add(entryAt(time, 0, "a"))
	}
	taken := q.Take("a")
	for _, e := range q.Sample(10) {
		q.Remove(e)
	}
	q.Add(entryAt(7, 0, "a"))
	q.PutBack(taken)
	if q.Waiting("a") != 2 || q.First() != 0 {
		t.Fatalf("%d tasks wait, from %d on", q.Waiting("a"), q.First())
	}
	if e := q.Take("a"); e != taken {
		t.Errorf("the task at %d has overtaken it", e.time)
	}
}

func TestFullQueueLeavesOutTasksOfItsLargeGroupAndFindsThemAgain(t *testing.T) {
	const room, stored = 32, 200
	q := Queue{Overflow: Overflow{Room: room}}
	var backlog Backlog
	var started []uint64
	for len(started) < stored {
		for time := max(backlog.Unseen.Time, uint64(len(started))); time < stored; time++ {
			q.Add(entryAt(time, 0, "dead"))
		}
		backlog.Unseen = End
		q.Add(entryAt(stored, 0, "healthy"))
		if n := q.Waiting("dead"); n == 0 || n > room || q.Waiting("healthy") != 1 {
			t.Fatalf("after %d starts, %d tasks of the dead group are queued, and %d of the other", len(started), n, q.Waiting("healthy"))
		}
		e := q.Take("dead")
		started = append(started, e.time)
		q.Remove(e)
		q.Refill(&backlog)
	}
	for i, time := range started {
		if time != uint64(i) {
			t.Fatalf("started %v", started)
		}
	}
}

func TestFirstTaskOfAQueueMayBeOneThatIsLeftOut(t *testing.T) {
	q := Queue{Overflow: Overflow{Room: 1}}
	q.Add(entryAt(5, 0, "a"))
	q.Add(entryAt(3, 0, "a"))
	q.Remove(q.Take("a"))
	if first := q.First(); first != 3 {
		t.Errorf("got %d", first)
	}
}

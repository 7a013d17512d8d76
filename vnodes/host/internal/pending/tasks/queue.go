package tasks

import (
	"container/heap"
	"container/list"
	"iter"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// Queue holds the due tasks of one class with a Limit while they wait for permits, by group.
//
// Permits arrive for a particular group, but a task's group is not stored: the service's code computes it. Keeping only
// a position for each group, as a Line does, would scan the lane and run that code once for each of thousands of
// groups. So the leader reads each task once, and keeps the key of its record here. Overflow bounds the memory. The
// invariants are:
//   - A record has at most one entry, so scanning the lane again is harmless.
//   - An entry is either waiting in its group, or taken for a step, after which it is put back or removed.
//   - An entry may outlast its record, as after a cancel. So a step looks the record up before it starts the task.
//
// Within a group, first tries and retries alternate. The zero value is empty.
type Queue struct {
	Overflow Overflow

	entries map[string]*Entry // by Key, including the entries that are taken
	groups  map[string]*group // the groups in which a task waits
	first   uint64            // no entry has an earlier time
	removed int               // how many entries were removed since first was last computed

	deadlines deadlines
}

// Entry is a task in a Queue.
type Entry struct {
	Key   string // of its record
	Group string

	time    uint64
	attempt attempt
	rank    uint8
	ofBatch bool
	place   *list.Element // nil while it is taken

	deadline uint64 // see deadlineOf
	inHeap   int    // its index in Queue.deadlines
}

// NewEntry returns the entry of c, which is queued now.
func NewEntry(c *calls.Call, p *taskcall.Policy, group string, now uint64) *Entry {
	return &Entry{
		Key: string(c.RecordKey()), Group: group, time: c.Time, attempt: attemptOf(c), rank: c.Chain.Rank,
		ofBatch: p.Patience > 0, deadline: deadlineOf(c, p, now),
	}
}

type group struct {
	waiting [attempts]rankedList
	next    attempt
}

// Add puts e at the end of its group, unless the queue has that task already or leaves it out.
func (q *Queue) Add(e *Entry) {
	if q.entries[e.Key] != nil {
		return
	}
	if q.isFullFor(e) {
		q.leaveOut(e)
		return
	}
	if q.entries == nil {
		q.entries = make(map[string]*Entry)
		q.groups = make(map[string]*group)
		q.first = e.time
	}
	q.entries[e.Key] = e
	q.first = min(q.first, e.time)
	q.listOf(e).add(e)
	q.watch(e)
}

func (q *Queue) watch(e *Entry) {
	if e.deadline != 0 {
		heap.Push(&q.deadlines, e)
	}
}

func (q *Queue) listOf(e *Entry) *rankedList {
	if q.groups[e.Group] == nil {
		q.groups[e.Group] = new(group)
	}
	return &q.groups[e.Group].waiting[e.attempt]
}

// Waiting counts the tasks of a group, without those that are taken.
func (q *Queue) Waiting(group string) int {
	g := q.groups[group]
	if g == nil {
		return 0
	}
	return g.waiting[firstTry].entries + g.waiting[retry].entries
}

// Groups yields the groups in which a task waits.
func (q *Queue) Groups() iter.Seq[string] { return maps.Keys(q.groups) }

// Take returns the next task of a group in which one waits. PutBack or Remove must follow.
func (q *Queue) Take(group string) *Entry {
	g := q.groups[group]
	if g.waiting[g.next].entries == 0 {
		g.next = g.next.other()
	}
	e := g.waiting[g.next].next()
	g.next = g.next.other()
	q.unlist(e)
	return e
}

// HasOverdue reports whether a task has waited until its deadline.
func (q *Queue) HasOverdue(now uint64) bool {
	return len(q.deadlines) > 0 && q.deadlines[0].deadline <= now
}

// TakeOverdue is like Take, for the task with the earliest deadline. HasOverdue must have returned true.
func (q *Queue) TakeOverdue() *Entry {
	e := q.deadlines[0]
	q.unlist(e)
	return e
}

func (q *Queue) unlist(e *Entry) {
	q.listOf(e).remove(e)
	if e.deadline != 0 {
		heap.Remove(&q.deadlines, e.inHeap)
	}
	if q.Waiting(e.Group) == 0 {
		delete(q.groups, e.Group)
	}
}

// PutBack undoes Take.
func (q *Queue) PutBack(e *Entry) {
	q.listOf(e).addFirst(e)
	q.watch(e)
}

// Remove forgets a task that has started, or whose record is gone.
func (q *Queue) Remove(e *Entry) {
	if e.place != nil {
		q.unlist(e)
	}
	delete(q.entries, e.Key)
	q.removed++
	if q.removed <= len(q.entries) {
		return
	}
	// New maps give the memory of a past backlog back.
	q.entries = maps.Collect(maps.All(q.entries))
	q.groups = maps.Collect(maps.All(q.groups))
	q.deadlines = slices.Clone(q.deadlines)
	q.removed = 0
	q.first = End.Time
	for _, left := range q.entries {
		q.first = min(q.first, left.time)
	}
}

// First returns a lower bound on the due times of q's tasks; End.Time if there are none.
func (q *Queue) First() uint64 {
	first := q.Overflow.first()
	if len(q.entries) > 0 {
		first = min(first, q.first)
	}
	return first
}

// Sample returns up to n waiting tasks, chosen by chance.
func (q *Queue) Sample(n int) (some []*Entry) {
	for _, e := range q.entries {
		if len(some) == n {
			break
		}
		if e.place != nil {
			some = append(some, e)
		}
	}
	return some
}

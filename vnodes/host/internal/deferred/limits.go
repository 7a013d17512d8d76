package deferred

import (
	"context"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// A task with a Limit needs two steps (internal commands of the partition's leader) to start. The first finds its
// record. Its group is then computed, and it waits in a queue in memory until the node's broker has a permit for that
// group. The second step starts it like any other task. A waiting task has no running try, so no cancel, drain or
// change of leader has to wait for it.

// The queues are not told when a task is cancelled. So once in each recheck interval, a step looks up the records of a
// sample of the waiting tasks. While many of those are gone, further steps follow at once, with larger samples.
const (
	smallestSample = 4
	largestSample  = 1024
)

// queueRoom is how many tasks of one name a queue holds before it leaves further tasks of large groups on disk: see
// tasks.Overflow. That many entries take about 250 MB.
const queueRoom = 1 << 20

// limitedClass is the tasks of one name with a Limit that a leader has found and not started. Its runner owns it.
type limitedClass struct {
	queue        tasks.Queue
	waiter       *permits.Waiter
	asking       bool      // permits are requested for the queue's tasks; false while the partition could not start them
	lacksWorkers bool      // so it asks for no permits: see runner.lacksWorkers
	withdrawn    time.Time // when a try with a permit has last found no poll
	sample       int       // how many waiting tasks the next sample checks for cancels
	sort         *sorting  // the running computation of new tasks' groups; nil if there is none
}

// sorting is a job that computes the group of each newly found task. That calls the service's code, which may be slow,
// so it has a goroutine of its own.
type sorting struct {
	class   *limitedClass
	first   uint64 // the time of the earliest task
	cancel  context.CancelFunc
	entries []*tasks.Entry // the result
}

// ticket is a queued task that is handed to a step, either to start it or to check that its record still exists. The
// step sees it as a tasks.Queued.
type ticket struct {
	class  *limitedClass
	entry  *tasks.Entry
	permit *permits.Permit // nil if the task is only being checked, or is overdue

	overdue bool // the task has got no permit by its deadline, so its try fails without running it
}

// taken reports whether the task has left its queue for the step.
func (t ticket) taken() bool { return t.permit != nil || t.overdue }

func (l *limitedClass) first() uint64 {
	if l.sort != nil {
		return min(l.queue.First(), l.sort.first)
	}
	return l.queue.First()
}

// tell reports to the broker how many tasks of a group wait for a permit, unless requests are switched off.
func (l *limitedClass) tell(group string) {
	if l.asking {
		l.waiter.Want(group, l.queue.Waiting(group))
	}
}

func (l *limitedClass) needsStep(now uint64) bool {
	return l.sample > smallestSample || l.waiter.Ready() || l.queue.HasOverdue(now)
}

// askForPermits switches the partition's requests for permits on or off. A partition that cannot start tasks must leave
// the permits to others.
func (ts *startedTasks) askForPermits(mayStart bool) {
	ts.mayAsk = mayStart
	for _, l := range ts.limited {
		on := mayStart && !l.lacksWorkers
		if l.asking == on {
			continue
		}
		l.asking = on
		for group := range l.queue.Groups() {
			if on {
				l.tell(group)
			} else {
				l.waiter.Want(group, 0)
			}
		}
	}
}

// dropQueues forgets the tasks that wait for permits, so that a scan finds them again.
func (ts *startedTasks) dropQueues() {
	ts.askForPermits(false)
	for _, l := range ts.limited {
		ts.backlog.Notice(l.first())
		if l.sort != nil {
			l.sort.cancel()
		}
	}
	ts.limited = nil
}

// planLimited hands a step the queued tasks that have got a permit, those that have waited past their deadline, and a
// sample of the others to check for cancels.
func (ts *startedTasks) planLimited(s *taskStep, now uint64, rechecks bool) {
	add := func(t ticket) {
		s.tickets = append(s.tickets, t)
		s.Queued = append(s.Queued, tasks.Queued{Key: t.entry.Key, Taken: t.taken()})
	}
	for class, l := range ts.limited {
		s.Loads.Of(class).Sorting = l.sort != nil
		room := tasks.MaxStarts - ts.outcomesOf(class)
		for ; room > 0 && l.queue.HasOverdue(now); room-- {
			e := l.queue.TakeOverdue()
			l.tell(e.Group)
			add(ticket{class: l, entry: e, overdue: true})
		}
		for _, permit := range l.waiter.Take(room) {
			add(ticket{class: l, entry: l.queue.Take(permit.Group()), permit: &permit})
		}
		if rechecks || l.sample > smallestSample {
			for _, e := range l.queue.Sample(l.sample) {
				add(ticket{class: l, entry: e})
			}
		}
	}
}

func (ts *startedTasks) outcomesOf(class tasks.Class) (n int) {
	for i := range ts.outcomes {
		if ts.tries[ts.outcomes[i].Task.Identity()].class == class {
			n++
		}
	}
	return n
}

// settleTickets updates the queues after a step has picked tasks, and sizes the next samples. It returns the tickets of
// the tasks that start: used[i] belongs to s.Start[i].
func (ts *startedTasks) settleTickets(s *taskStep) (used []ticket) {
	for _, l := range ts.limited {
		l.sample = 0
	}
	for i, t := range s.tickets {
		fate := s.Queued[i].Fate
		t.settle(fate)
		if fate == tasks.Starts {
			used = append(used, t)
		}
		if fate == tasks.Gone {
			t.class.sample += smallestSample
		}
	}
	for _, l := range ts.limited {
		l.sample = min(max(l.sample, smallestSample), largestSample)
	}
	return used
}

func (t ticket) settle(fate tasks.Fate) {
	switch {
	case fate != tasks.Waits:
		t.class.queue.Remove(t.entry)
	case t.taken():
		t.class.queue.PutBack(t.entry)
	default:
		return
	}
	t.class.tell(t.entry.Group)
	if t.permit != nil && fate != tasks.Starts {
		t.permit.GiveBack()
	}
}

// returnTickets puts a step's tasks back into their queues and returns their permits, when the tasks will not start. It
// reads nothing that the step writes, since a step that has timed out may still be running.
func (ts *startedTasks) returnTickets(s *taskStep) {
	ts.askForPermits(false)
	for _, t := range slices.Backward(s.tickets) {
		t.settle(tasks.Waits)
	}
}

// queueFound has the tasks that a step has found put into their queues.
func (r *runner) queueFound(found map[tasks.Class][]calls.Call) {
	ts := r.tasks
	for class, some := range found {
		if ts.limited == nil {
			ts.limited = make(map[tasks.Class]*limitedClass)
		}
		if ts.limited[class] == nil {
			ts.limited[class] = r.newLimitedClass(&some[0])
		}
		r.beginSorting(ts.limited[class], some)
	}
	for class, l := range ts.limited {
		r.warnIfLimitIsLocal(class.Name)
		l.lacksWorkers = r.lacksWorkers(class, l)
		l.queue.Refill(&ts.backlog)
		if l.first() == tasks.End.Time {
			delete(ts.limited, class)
		}
	}
	ts.askForPermits(true)
}

func (r *runner) newLimitedClass(of *calls.Call) *limitedClass {
	policy, _ := r.v.Service.TaskPolicy(of.Body) // cannot fail: the same lookup has found the task's Limit
	queue := tasks.Queue{Overflow: tasks.Overflow{Room: queueRoom}}
	return &limitedClass{queue: queue, waiter: r.Permits.NewWaiter(r.limitName(&policy), permits.RuleOf(&policy), r.woken), sample: smallestSample}
}

func (r *runner) limitName(policy *taskcall.Policy) permits.Name {
	return permits.Name{Service: r.v.Service.Name, Task: policy.Name}
}

func (r *runner) beginSorting(l *limitedClass, found []calls.Call) {
	ctx, cancel := context.WithCancel(r.Ctx)
	s := &sorting{class: l, first: tasks.End.Time, cancel: cancel}
	for i := range found {
		s.first = min(s.first, found[i].Time)
	}
	l.sort = s
	r.Tasks.Go(func() {
		defer cancel()
		for len(found) > 0 && ctx.Err() == nil {
			group, known := r.GroupOf(r.v.Service, r.v.ID.Partition, found[0])
			if !known {
				system.Sleep(ctx, recheck)
				continue
			}
			policy, _ := r.v.Service.TaskPolicy(found[0].Body) // cannot fail: the same lookup has found the task's Limit
			s.entries = append(s.entries, tasks.NewEntry(&found[0], &policy, group, hidden.Time(r.Now())))
			found = found[1:]
		}
		r.post(func(n *news) { n.sorted = append(n.sorted, s) })
	})
}

// end adds the tasks to their queue, now that their groups are known, and asks for permits. After dropQueues that is
// harmless, because nothing uses that queue any more.
func (s *sorting) end() {
	s.class.sort = nil
	for _, e := range s.entries {
		s.class.queue.Add(e)
	}
	for _, e := range s.entries {
		s.class.tell(e.Group)
	}
}

func (r *runner) warnIfLimitIsLocal(task string) {
	shared := r.Config.Capability != nil && r.Config.Capability(permits.Capability) > 0
	if shared || len(r.Transfers.Others()) == 0 {
		return
	}
	r.Warnings.Raise(r.v.Service.Name, nil, vnodes.Warning{
		Kind: "limit_per_node", Subject: task, Lasts: time.Minute,
		Text: "the Limit of the task " + task + " holds for each node and not for the cluster, because a member lacks the capability " +
			permits.Capability + ": upgrade all members, or restart them without --hold",
	})
}

package deferred

import (
	"maps"
	"time"

	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// Due returns when the next calls of this node's slots are to run, for a simulation that skips idle time. A follower's
// calls may have run already.
func (d *Part) Due() (all []clustertime.Due) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range d.runners {
		all = append(all, r.due...)
		all = append(all, r.sender.due()...)
		for l, first := range (calls.Cursors{hidden.Queue: r.news.queued, hidden.Tasks: r.news.task}) { // still in its mailbox
			if first != 0 {
				all = append(all, r.dueAt(l, first))
			}
		}
	}
	return all
}

// due returns when the first message of each outbox was due. The simulation skips no time until the outboxes are empty,
// so due also has delivered messages deleted at once.
func (s *sender) due() (all []clustertime.Due) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.recordAt.IsZero() {
		s.recordWithin(0)
	}
	for l, o := range s.outboxes {
		all = append(all, s.r.dueAt(l, o.first()))
	}
	return all
}

// publishDue saves when the runner's next timer and task are due, for Part.Due to read. It does nothing outside
// simulations.
func (r *runner) publishDue() {
	if r.Config.Timeline.Skips() == nil {
		return
	}
	r.part.mu.Lock()
	defer r.part.mu.Unlock()
	r.due = r.due[:0]
	if r.needsSearch { // until the store has been searched, a call may be due right now
		r.due = append(r.due, r.dueAt("", 0))
	}
	for l, first := range r.lanes {
		if l == hidden.Tasks && r.tasks != nil && len(r.tasks.limited)+len(r.tasks.backlog.Waiting) > 0 {
			first = r.firstToStart()
		}
		if !r.paused && first != tasks.End.Time {
			r.due = append(r.due, r.dueAt(l, first))
		}
	}
}

// firstToStart returns the earliest due time of the tasks, leaving out those for which no worker asks, and those that wait
// for a permit. The node's permits.Broker tells the simulation about the latter.
func (r *runner) firstToStart() uint64 {
	ts := *r.tasks
	ts.backlog.Waiting = maps.Clone(ts.backlog.Waiting)
	maps.DeleteFunc(ts.backlog.Waiting, func(class tasks.Class, _ *tasks.Line) bool { return !r.isServed(class) })
	first := ts.firstUnqueued()
	for class, l := range ts.limited {
		if l.sort != nil || !l.asking && r.isServed(class) {
			first = min(first, l.first())
		}
	}
	return first
}

func (r *runner) dueAt(l hidden.Lane, t uint64) clustertime.Due {
	return clustertime.Due{Service: r.v.Service.Name, Partition: int(r.v.ID.Partition), Lane: string(l), At: time.UnixMicro(int64(t))}
}

var _ taskcall.Skipper = (*taskTry)(nil)

// Skipped returns the time that a simulation has skipped. Package typed counts it towards the gap between tries.
func (t *taskTry) Skipped() time.Duration { return t.r.Config.Timeline.Skips().Total() }

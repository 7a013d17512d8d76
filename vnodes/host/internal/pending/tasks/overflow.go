package tasks

// sharesOfRoom sets how many entries each group may still have in a full Queue: a sixteenth of Overflow.Room.
const sharesOfRoom = 16

// Overflow bounds the memory of a Queue. Messages may add tasks to a group that gets no permits for as long as the disk
// has room. So a full queue leaves out the further tasks of its large groups, and remembers only where those begin.
// When half of such a group has left the queue, the leader scans the lane again from there.
type Overflow struct {
	Room int // the entries of a full queue; any number if zero

	leftOut map[string]leftOut // by group
}

// leftOut is the tasks of a group that are stored and not queued.
type leftOut struct {
	first  uint64 // none has an earlier time
	queued int    // the group's waiting entries, when the last was left out
}

func (o *Overflow) first() uint64 {
	first := End.Time
	for _, tasks := range o.leftOut {
		first = min(first, tasks.first)
	}
	return first
}

// isFullFor reports whether e must be left out of the queue. A task of a workflow's batch never is: it uses part of the
// batch's concurrency until the queue reports that its deadline has passed.
func (q *Queue) isFullFor(e *Entry) bool {
	room := q.Overflow.Room
	return room > 0 && len(q.entries) >= room && q.Waiting(e.Group) >= room/sharesOfRoom && !e.ofBatch
}

func (q *Queue) leaveOut(e *Entry) {
	o := &q.Overflow
	if o.leftOut == nil {
		o.leftOut = make(map[string]leftOut)
	}
	tasks := leftOut{first: e.time, queued: q.Waiting(e.Group)}
	if earlier, found := o.leftOut[e.Group]; found {
		tasks.first = min(tasks.first, earlier.first)
	}
	o.leftOut[e.Group] = tasks
}

// Refill has b find the tasks again that were left out, of the groups that have room for them now.
func (q *Queue) Refill(b *Backlog) {
	for group, tasks := range q.Overflow.leftOut {
		if q.Waiting(group) <= tasks.queued/2 {
			b.Notice(tasks.first)
			delete(q.Overflow.leftOut, group)
		}
	}
}

package hidden

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// Runner runs deferred commands, as parts of the command that is running.
type Runner interface {
	// Run runs a command of the service, and keeps its writes unless it fails. An error that is not the command's
	// fault, such as a full disk, is fatal: it does not count as a try.
	Run(o Owner, cmd []byte) (failed, fatal error)
	// Full reports whether the remaining calls must be left to the next command.
	Full() bool
}

const (
	maxTries   = 10 // with pauses that double from a second, in under ten minutes
	maxError   = 1 << 10
	stepCalls  = 128 // that run in one step; callers get their turn in between
	batchCalls = 256
	batchBytes = 64 << 10
)

// turnTime is how long calls are begun in one turn, so that slow ones are committed well before the deadline.
const turnTime = 50 * time.Millisecond

// turn returns a function that reports whether a series of calls must end here. Its first call is never too late.
func turn(r Runner) (over func() bool) {
	var began time.Time
	return func() bool {
		if began.IsZero() {
			began = time.Now()
			return r.Full()
		}
		return r.Full() || time.Since(began) > turnTime
	}
}

// Step is one command of a partition's leader that moves its deferred calls on.
type Step struct {
	// Lanes says where to look: no call of a lane is earlier than its time. Do moves each time on to the lane's first
	// call, or deletes the lane if it is empty. It does not see the calls that it adds itself.
	Lanes map[Lane]uint64
	// QueueID goes with the time of the Queue: no call of that time has a lower ID. Many timers may be due at once, and
	// each step would otherwise read the tombstones of all that have run.
	QueueID   uint64
	Delivered []Call          // messages to delete, each outbox's in their order
	Outcomes  []Outcome       // of tasks; Do leaves those that it has not taken
	Send      []Lane          // the outboxes to take a batch from
	Running   map[uint64]bool // the Identity of the tasks that run, or whose outcome waits
	Room      int             // for more tasks, once all Outcomes are taken
	Recount   bool            // see Calls.Recount
	Answers   []Answer        // to tries that have left messages in their outbox
	Holding   bool            // a batch has only messages that may have run: see SendingKey
	// Runs reports whether this node runs a service, and Removed whether the cluster has removed it.
	Runs, Removed func(service uint32) bool

	Batches []Batch // to deliver
	Sending []Lane  // the outboxes with messages that may have run
	Start   []Call  // tasks to run
	// NextTask is when the first task is due that neither runs nor is to be started; 0 if there is none.
	NextTask uint64
}

// Batch is the oldest messages of one outbox.
type Batch struct {
	Calls  []Call
	Picked uint64 // identifies this try
	// Doubted says that an earlier try has had no answer. Only the target's list of what has run ends that doubt.
	Doubted bool
}

// Outcome is how a run of a task has ended.
type Outcome struct {
	Task Call
	Err  error  // nil if the task is done with
	Then []byte // the command that takes its result or failure; nil for none
}

// Do runs the step.
func (s *Step) Do(q Calls, r Runner) error {
	if s.Recount {
		if err := q.Recount(); err != nil {
			return err
		}
	}
	gone := make(map[uint64]bool) // scans do not see this command's deletions
	for i := range s.Delivered {
		c := &s.Delivered[i]
		if _, _, err := q.take(c.RecordKey()); err != nil {
			return err
		}
		if i+1 == len(s.Delivered) || s.Delivered[i+1].Lane != c.Lane {
			if c.Number > q.head(c.Lane).number { // else an earlier step has done this
				q.setHead(c.Lane, head{c.ID, c.Number})
			}
		}
	}
	for over, size := turn(r), 0; len(s.Outcomes) > 0 && size < MaxBody && !over(); s.Outcomes = s.Outcomes[1:] {
		if err := q.finishTask(r, &s.Outcomes[0]); err != nil {
			return err
		}
		gone[s.Outcomes[0].Task.Identity()] = true
		if s.Outcomes[0].Err != nil { // the task is stored again
			size += len(s.Outcomes[0].Task.Body)
		}
	}
	s.Room -= len(s.Outcomes) // these keep their places
	return errors.Join(s.pickBatches(q), s.pickTasks(q, gone), s.runDue(q, r))
}

// pickBatches takes a batch from each outbox in Send, and brings the record under SendingKey up to date.
func (s *Step) pickBatches(q Calls) error {
	open := q.sending()
	open.remove(func(e sent) bool {
		target, _ := e.lane.Target()
		return q.head(e.lane).number >= e.last || !s.Runs(target) && s.Removed(target)
	})
	for _, a := range s.Answers {
		open.answered(a)
	}
	for _, l := range s.Send {
		limit := uint64(math.MaxUint64)
		if e := open.of(l); s.Holding && e == nil {
			continue
		} else if s.Holding {
			limit = e.last
		}
		calls, err := s.pickBatch(q, l, limit)
		if err != nil {
			return err
		}
		if len(calls) == 0 {
			open.remove(func(e sent) bool { return e.lane == l })
			continue
		}
		b := Batch{Calls: calls}
		if target, _ := l.Target(); s.Runs(target) && q.Tx.Capability(Capability) > 1 { // an older leader would leave the entry
			b.Picked = open.add(l, calls[len(calls)-1].Number, Time(q.Tx.Now()))
			b.Doubted = open.of(l).doubted != 0
		}
		s.Batches = append(s.Batches, b)
	}
	for _, e := range open.all {
		s.Sending = append(s.Sending, e.lane)
	}
	if open.changed {
		open.store(q)
	}
	return nil
}

// advance calls fn with the calls of a lane that are not gone, and moves the lane on to the first of them.
func (s *Step) advance(scan Scan, l Lane, gone func(*Call) bool, fn func(Call) bool) error {
	from, listed := s.Lanes[l]
	if !listed {
		return nil
	}
	delete(s.Lanes, l)
	return each(scan, l, from, func(c Call) bool {
		if gone != nil && gone(&c) {
			return true
		}
		if s.Lanes[l] == 0 {
			s.Lanes[l] = c.Time
		}
		return fn(c)
	})
}

// pickBatch begins at the outbox's head, whatever Lanes says. A new leader may not have noticed its oldest message
// yet, and the target would take that for a repeat after a newer one. No message has a number above limit.
func (s *Step) pickBatch(q Calls, l Lane, limit uint64) (batch []Call, err error) {
	h := q.head(l)
	s.Lanes[l] = h.id
	size, number := 0, h.number
	gone := func(c *Call) bool { // a scan still shows what this command has deleted
		if c.ID > h.id {
			return false
		}
		_, there := q.Tx.Get(c.RecordKey())
		return !there
	}
	err = s.advance(q.scan, l, gone, func(c Call) bool {
		if number = max(number+1, c.ID); number > limit {
			return false
		}
		c.Number = number
		batch, size = append(batch, c), size+len(c.Key)+len(c.Body)
		return len(batch) < batchCalls && size < batchBytes
	})
	return batch, err
}

func (s *Step) pickTasks(q Calls, gone map[uint64]bool) error {
	now := Time(q.Tx.Now())
	return s.advance(q.scan, Tasks, func(c *Call) bool { return gone[c.Identity()] }, func(c Call) bool {
		switch {
		case s.Running[c.Identity()]:
		case c.Time <= now && len(s.Start) < s.Room:
			s.Start = append(s.Start, c)
		default:
			s.NextTask = c.Time
		}
		return s.NextTask == 0
	})
}

// lookAhead is a scan of the queue that takes every stepCalls-th tombstone after now for a call, which ends a step's
// search. Otherwise each step would read all calls that were cancelled before the next one that is due.
func lookAhead(scan Scan, now uint64) Scan {
	return func(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
		n := 0
		return scan(from, func(key []byte, r vnodes.Record) bool {
			if _, t, _ := Waiting(key); r.Deleted() && t > now {
				if n++; n%stepCalls == 0 {
					r = vnodes.Record{Value: new(Call).value()}
				}
			}
			return fn(key, r)
		})
	}
}

// runDue runs the calls of the queue whose time has come.
func (s *Step) runDue(q Calls, r Runner) error {
	var calls []Call
	now, size := Time(q.Tx.Now()), 0
	scan := func(from []byte, fn func([]byte, vnodes.Record) bool) error {
		return q.scan(appendID(from, s.QueueID), fn)
	}
	err := s.advance(lookAhead(scan, now), Queue, nil, func(c Call) bool {
		calls, size = append(calls, c), size+len(c.Body)
		return len(calls) <= stepCalls && c.Time <= now && (size < MaxBody || len(calls) == 1)
	})
	if err != nil || len(calls) == 0 {
		return err
	}
	more, over := len(calls) > stepCalls || size >= MaxBody, turn(r)
	for i := range calls {
		s.Lanes[Queue], s.QueueID = calls[i].Time, calls[i].ID
		if over() || !q.Tx.Passed(time.UnixMicro(int64(calls[i].Time))) {
			return nil
		}
		c, there, err := q.take(calls[i].RecordKey()) // an earlier call may have cancelled it
		if there {
			err = q.runAsOrigin(r, &c)
		}
		if err != nil {
			return err
		}
	}
	if !more && calls[len(calls)-1].Time <= now { // the scan has reached the end of the lane
		delete(s.Lanes, Queue)
	}
	return nil
}

// finishTask deletes a task and runs the command that takes its result, or has it tried again.
func (q Calls) finishTask(r Runner, o *Outcome) error {
	c, there, err := q.take(o.Task.RecordKey())
	switch {
	case !there: // an earlier step has done this
		return err
	case o.Err != nil:
		return q.retry(&c, o.Err)
	case o.Then == nil:
		return nil
	}
	return q.runAsOrigin(r, &Call{ID: c.ID, Owner: c.Owner, Kind: Result, Name: c.Name, Body: o.Then})
}

// run runs a command that is in no lane, and has it tried again if it fails.
func (q Calls) run(r Runner, c *Call) error {
	failed, fatal := r.Run(c.Owner, c.Body)
	if errors.Is(fatal, &wire.Error{Code: wire.DiskFull}) { // the calls behind it may make room
		c.Lane, c.Time = Queue, Time(q.Tx.Now().Add(lackingPause))
		return q.put(c)
	}
	if failed == nil || fatal != nil {
		return fatal
	}
	return q.retry(c, failed)
}

// Final reports whether a call that has failed with err is not tried again.
func (c *Call) Final(err error, now time.Time) bool {
	return !lacking(err, c.ID, now) && c.Kind != Chore && (c.Tries+1 >= maxTries || errors.Is(err, bridge.ErrPermanent))
}

// lacking reports whether err says that this version of the program lacks a method or service. That ends with an
// upgrade, and is no failure of a call whose id, which is a time, is less than lackingTime ago.
func lacking(err error, id uint64, now time.Time) bool {
	return errors.Is(err, &wire.Error{Code: wire.NotSupported}) && !errors.Is(err, bridge.ErrPermanent) &&
		id > Time(now.Add(-lackingTime))
}

const (
	lackingTime  = time.Hour
	lackingPause = 10 * time.Second // between the tries that do not count
)

// retry puts a call that has failed back into its lane, for a later time, or parks it.
func (q Calls) retry(c *Call, why error) error {
	now, text := q.Tx.Now(), why.Error()
	if c.Tries == 0 && c.Error == "" && c.Kind != Task && c.Kind != Chore {
		c.ID = 0 // a new one dates its first failure: a timer may have been set long ago
	}
	c.Error = strings.ToValidUTF8(text[:min(len(text), maxError)], "")
	switch c.Lane = c.home(); {
	case lacking(why, cmp.Or(c.ID, Time(now)), now), c.Kind == Chore:
		c.Time = Time(now.Add(lackingPause))
	case c.Final(why, now):
		c.Lane, c.Time, c.Tries = parked, Time(now), c.Tries+1
	default:
		c.Time, c.Tries = Time(now.Add(time.Second<<c.Tries)), c.Tries+1
	}
	return q.put(c)
}

// home is the lane in which c waits to run in this partition.
func (c *Call) home() Lane {
	if c.Kind == Task {
		return Tasks
	}
	return Queue
}

func appendID(b []byte, id uint64) []byte { return binary.BigEndian.AppendUint64(b, id) }

package hidden

import (
	"cmp"
	"encoding/binary"
	"errors"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// Runner runs deferred commands, as parts of the command that is running.
type Runner interface {
	// Run runs a command of the service, and keeps its writes unless it fails. An error that is not the command's
	// fault, such as a full disk, is fatal: it does not count as a try.
	Run(c *Call) (failed, fatal error)
	// Full reports whether the remaining calls must be left to the next command.
	Full() bool
	// Yields reports whether a series of calls that has lasted for spent must let others have their turn.
	Yields(spent time.Duration) bool
}

const (
	maxTries  = 10 // with pauses that double from a second, in under ten minutes
	maxError  = 1 << 10
	stepCalls = 128 // that run in one step; callers get their turn in between
)

// turnTime is how long calls are begun in one turn, so that slow ones are committed well before the deadline.
const turnTime = 50 * time.Millisecond

// turn returns a function that reports whether a series of calls must end here. Its first call is never too late.
func turn(r Runner) (over func() bool) {
	var began time.Time
	return func() bool {
		if began.IsZero() {
			began = time.Now()
			return r.Full() || r.Yields(0)
		}
		spent := time.Since(began)
		return r.Full() || spent > turnTime || r.Yields(spent)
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
	Answers   []Answer        // to tries
	Paces     map[Lane]Pace   // of some outboxes in Send
	Holding   bool            // a batch has only messages that may have run: see SendingKey
	// Runs reports whether this node runs a service, and Removed whether the cluster has removed it.
	Runs, Removed func(service uint32) bool

	Batches []Batch // to deliver
	Sending []Lane  // the outboxes with messages that may have run
	Start   []Call  // tasks to run
	// NextTask is when the first task is due that neither runs nor is to be started; 0 if there is none.
	NextTask uint64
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
		if err := cmp.Or(q.Recount(), q.rewindAll()); err != nil {
			return err
		}
	}
	gone := make(map[uint64]bool) // scans do not see this command's deletions
	if err := q.deleteDelivered(s.Delivered); err != nil {
		return err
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

func (s *Step) pickTasks(q Calls, gone map[uint64]bool) error {
	now := Time(q.Tx.Now())
	return s.advance(q.scan, Tasks, func(c *Call) bool { return gone[c.Identity()] }, func(c Call) bool {
		switch {
		case s.Running[c.Identity()]:
		case TaskDue(c.Time, now) <= now && len(s.Start) < s.Room:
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
	if len(c.From) > 0 {
		return q.runOfPair(r, c)
	}
	failed, fatal := r.Run(c)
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
	return Lacks(err) && id > Time(now.Add(-lackingTime))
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
	c.Error = shorten(text)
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

package tasks

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// Start adds a task. If it has a name, it cancels the owner's task of that name.
func Start(store calls.Store, o hidden.Owner, task []byte) error {
	h, task := header.Parse(task, header.TaskID)
	id := string(h.TaskID)
	if id == "" || store.Tx.Capability(wire.RestoreCapability) == 0 { // an older leader would ignore it
		id = store.Origin.NextName()
	}
	c := calls.Call{Lane: hidden.Tasks, Time: hidden.Time(store.Tx.Now()), Owner: o, Kind: calls.Task, Name: id, Body: task}
	if e := c.Envelope(); e.Named() {
		if err := Cancel(store, o, string(e.Name)); err != nil {
			return err
		}
	}
	return store.Add(c)
}

// Cancel marks the owner's task of that name as cancelled, if there is one, and makes it due. Its next try then only
// makes the command that takes its failure.
func Cancel(store calls.Store, o hidden.Owner, name string) error {
	store.Limit = calls.Unlimited // it neither adds a call nor frees the room of one
	store.Freed = nil
	c, there, err := store.TakeTask(o, name)
	if !there || err != nil {
		return err
	}
	return putCanceled(store, &c, false)
}

// putCanceled stores a task that was taken as cancelled and due. expired says that the end of its Within is the reason.
func putCanceled(store calls.Store, c *calls.Call, expired bool) error {
	h, task := header.Parse(c.Body, header.Task)
	h.Marks |= header.Task
	h.Envelope.Canceled = true
	h.Envelope.Expired = expired
	c.Body = h.Wrap(task)
	due := hidden.Time(store.Tx.Now())
	if due == c.Time { // the record's key must change, since that fences a try
		due++
	}
	c.Lane = hidden.Tasks
	c.Time = due
	before := *c
	if err := store.Put(c); err != nil || !before.Claim.OnWorker() {
		return err
	}
	// Without the claim, the next leader could not know that the function may still run.
	_, err := store.ClaimWithin(c.RecordKey(), before.Claim.Token, before.WorkerTimeout, before.Permit)
	return err
}

// MaxFailed is the longest command that takes a task's failure. It has room for the longest arguments in base64, and
// the error.
const MaxFailed = calls.MaxBody * 3 / 2

// Else returns the command that takes a task's failure; nil if there is none. It runs the service's code.
type Else func(task *calls.Call, why error) []byte

// Decline passes the failure of the task c to its key. Its record must be gone.
func Decline(store calls.Store, c *calls.Call, why error, otherwise Else) error {
	if e := c.Envelope(); e.Asked() {
		return enqueue(store, resultOf(c, question.Failed(e.Head, why)))
	}
	if cmd := otherwise(c, why); cmd != nil && len(cmd) <= MaxFailed {
		return enqueue(store, resultOf(c, cmd))
	}
	return nil
}

// Describe returns the next try of c as the service sees it.
func Describe(c *calls.Call, service string) vnodes.Run {
	return vnodes.Run{Bucket: c.Bucket, Key: string(c.Key), ID: c.RunID(service), Attempt: c.Tries + 1, Interrupted: int(c.Claim.Interrupted)}
}

// longestPause is the longest that a task waits in hidden.Tasks for its next try.
const longestPause = 10 * time.Minute

// Due returns when a task of time t is due. Nobody sets a task for a date, so one that is far ahead was stored
// before the clocks were set back, and is due now.
func Due(t, now uint64) uint64 {
	if t > now+uint64(longestPause.Microseconds()) {
		return now
	}
	return t
}

// postpone stores a task for its next try. Due would mistake a long pause for a clock that was set back, so such a task
// waits among the timers in hidden.Queue, until Wake moves it back.
func postpone(store calls.Store, c *calls.Call, pause time.Duration) error {
	if store.Tx.Capability(taskcall.Capability) == 0 {
		pause = min(pause, longestPause/2)
	}
	if pause > longestPause/2 {
		h, task := header.Parse(c.Body, header.Task)
		h.Marks |= header.Task // an older version would run a bare task as a command
		c.Body = h.Wrap(task)
		c.Lane = hidden.Queue
	}
	c.Time = hidden.Time(store.Tx.Now().Add(pause))
	return store.Put(c)
}

// Wake makes a task due that was taken from the queue.
func Wake(store calls.Store, c *calls.Call) error {
	if h, task := header.Parse(c.Body, header.Task); !h.Envelope.Needed() {
		c.Body = task
	}
	c.Lane = hidden.Tasks
	c.Time = hidden.Time(store.Tx.Now())
	return store.Put(c)
}

// WakeNamed implements txstate.Tasks. It leaves a task alone that is due, since moving its record would fence a running try.
func WakeNamed(store calls.Store, o hidden.Owner, name string) (written int, err error) {
	store.Limit = calls.Unlimited // as in Cancel
	store.Freed = nil
	key := store.NamedTaskKey(o, name)
	if key == nil || hidden.Parked.Has(key) || hidden.CallTime(key) <= hidden.Time(store.Tx.Now()) {
		return 0, store.Tx.Err()
	}
	if calls.ClaimOf(store.Peek(key)).Token != 0 { // it runs, and the clocks have been set back
		return 0, store.Tx.Err()
	}
	c, there, err := store.Take(key)
	if !there || err != nil {
		return 0, err
	}
	return ClaimSize(&c), Wake(store, &c)
}

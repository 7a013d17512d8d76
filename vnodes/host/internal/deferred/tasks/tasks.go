package tasks

import (
	"time"

	"github.com/ringcore/ringcore/vnodes/host/internal/deferred/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// Start adds a task.
func Start(store calls.Store, o hidden.Owner, task []byte) error {
	return store.Add(calls.Call{Lane: hidden.Tasks, Time: hidden.Time(store.Tx.Now()), Owner: o, Kind: calls.Task, Name: store.Origin.NextName(), Body: task})
}

// longestPause is more than a task ever waits for its next try.
const longestPause = 10 * time.Minute

// Due returns when a task of time t is due. Nobody sets a task for a date, so one that is far ahead was stored
// before the clocks were set back, and is due now.
func Due(t, now uint64) uint64 {
	if t > now+uint64(longestPause.Microseconds()) {
		return now
	}
	return t
}

// Outcome is how a run of a task has ended.
type Outcome struct {
	Task calls.Call
	Err  error  // nil if the task is done with
	Then []byte // the command that takes its result or failure; nil for none
}

// finish deletes a task and runs the command that takes its result, or has it tried again.
func finish(store calls.Store, r calls.Runner, o *Outcome) error {
	c, there, err := store.Take(o.Task.RecordKey())
	switch {
	case !there: // the outcome of another run was taken, or an operator has withdrawn the task
		return err
	case o.Err != nil:
		return store.Retry(&c, o.Err)
	case o.Then == nil:
		return nil
	}
	return store.Run(r, &calls.Call{ID: c.ID, Owner: c.Owner, Kind: calls.Result, Name: c.Name, Body: o.Then})
}

// storeOutcome is finish for a paused service: the command that takes the result waits in the queue.
func storeOutcome(store calls.Store, r calls.Runner, o *Outcome) error {
	if o.Err != nil || o.Then == nil { // no command follows
		return finish(store, r, o)
	}
	c, there, err := store.Take(o.Task.RecordKey())
	if !there {
		return err
	}
	return store.Put(&calls.Call{Lane: hidden.Queue, Time: hidden.Time(store.Tx.Now()), ID: c.ID, Owner: c.Owner, Kind: calls.Result, Name: c.Name, Body: o.Then})
}

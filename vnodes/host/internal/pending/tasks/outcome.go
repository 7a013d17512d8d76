package tasks

import (
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

// Outcome is how a try of a task has ended.
type Outcome struct {
	Task        calls.Call
	Token       uint64 // of the try
	Succeeded   bool
	Interrupted bool            // the try has failed because its node has ended it. Without Again, Err reports that
	Late        bool            // the success of a try that was abandoned, and has been counted as a failure
	Lost        bool            // the failure of a try on a worker that has not reported its end, and may yet succeed
	Err         error           // nil if the task is done with
	Again       *taskcall.Again // after Err; if nil, calls.Store.Retry decides
	Then        []byte          // the command that takes its result or failure; nil for none
}

// take deletes the task's record, or stores it for another try. It returns the command that is to follow, if any. That
// needs the record, so one outcome of a task counts at most.
func (o *Outcome) take(store calls.Store) (*calls.Call, error) {
	key := o.Task.RecordKey()
	if value := store.Peek(key); !calls.ClaimOf(value).Admits(o.Token) { // a later try may be running
		return nil, store.Tx.Err()
	}
	c, there, err := store.Take(key)
	if !there && err == nil && o.Succeeded { // the work is done, even if it was cancelled meanwhile
		c, there, err = store.TakeCanceled(&o.Task)
	}
	if !there && err == nil && o.Late {
		c, there, err = store.TakeMoved(&o.Task)
	}
	if o.Lost && store.Tx.Capability(work.TimeoutCapability) > 0 {
		c.LostTry = o.Token
	}
	switch {
	case !there && err == nil && o.Token&taskcall.WorkerBit != 0:
		return nil, unclaimCanceled(store, Try{Key: key, Token: o.Token})
	case !there: // another outcome was taken, or the task was cancelled, purged or withdrawn
		return nil, err
	case o.Again != nil:
		if !o.Again.Free {
			c.Tries++
		}
		c.Error = calls.Shorten(o.Err.Error())
		if o.Interrupted && Relays(store.Tx.Capability) {
			c.NoteInterruption()
		}
		return nil, postpone(store, &c, o.Again.Pause)
	case o.Err != nil:
		if o.Interrupted { // so an operator's retry runs a task with AtMostOnce
			c.Claim.Interrupted = 0
		}
		return nil, store.Retry(&c, o.Err)
	case o.Then == nil:
		return nil, nil
	}
	return resultOf(&c, o.Then), nil
}

// resultOf returns the call of the command that takes a task's result or failure.
func resultOf(task *calls.Call, cmd []byte) *calls.Call {
	result := &calls.Call{ID: task.ID, Owner: task.Owner, Kind: calls.Result, Name: task.Name, Body: cmd, Trace: task.Trace, Chain: task.NextChain().AfterTask()}
	if task.HasFailed() {
		result.TaskTries = &txstate.FailedTries{Count: task.Tries, LastError: task.Error}
	}
	return result
}

// enqueue leaves a result to a later step.
func enqueue(store calls.Store, result *calls.Call) error {
	result.Lane = hidden.Queue
	result.Time = hidden.Time(store.Tx.Now())
	return store.Put(result)
}

package replay

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Checker looks for nondeterminism under ringcoretest.CrashAtEachStep.
//
// The replays that a short test causes anyway would find little: a small Go map mostly keeps its order, and the clock
// barely moves. So whenever a run advances, the checker replays it many more times, and prepares one replay for a much
// later time. All must end as the real call has, or the run is held (suspended), which fails the test. They are dry
// runs, and write nothing.
type Checker struct{ replay *Replay }

// Checker returns that of r.
func (r *Replay) Checker() Checker { return Checker{r} }

// ChecksCapability is the capability (a cluster-wide feature switch) that enables the Checker.
// ringcoretest.CrashAtEachStep gives it to its nodes.
const ChecksCapability = "ringcoretest.replay"

// replays is how many extra replays look for nondeterminism. It is so high because a Go map of two entries yields them
// in the same order seven times in eight.
const replays = 64

// NotDeterministic is the usual cause of a replay that differs.
const NotDeterministic = "the function depends on time.Now, the order of a map, or a variable outside itself"

// Checks is what the real call of the function records for the Checker's extra replays to compare with.
type Checks struct {
	updates map[int]effect // by step
}

// effect is the state that the callback of a workflow.Update was given, and a description of what it made of that
// state.
type effect struct {
	before []byte
	result string
}

// checkDeterminism replays the run many times. It holds the run unless each replay stops for the same reason, and with
// the same value and failure, as the real call.
func (c Checker) checkDeterminism(value json.RawMessage, failure error) {
	stopped := c.replay.Stopped
	compare := func(again *Replay) error {
		valueAgain, failureAgain := again.Execute()
		if again.Stopped == stopped && bytes.Equal(value, valueAgain) && fmt.Sprint(failure) == fmt.Sprint(failureAgain) {
			return nil
		}
		return errors.New(cmp.Or(again.Reason, fmt.Sprintf("a replay has ended differently after step %d: %s", again.Taken, NotDeterministic)))
	}
	time.Sleep(time.Microsecond) // a simulated clock stands still otherwise
	var last *Replay
	for range replays {
		last = c.replay.DryRun()
		if err := compare(last); err != nil {
			c.replay.holdFor(err.Error())
			return
		}
	}
	if stopped == Yields { // the next turn comes further
		return
	}
	// A function that reads time.Now may differ only much later, but the simulated clock cannot jump while a cluster
	// runs. So one more replay is handed to the test, as an attribute of a log record. The test calls it after the
	// cluster has stopped, with the clock a century ahead.
	later := last.Checker().detach()
	c.replay.Tx.Logger().Debug(ChecksCapability, c.replay.Origin.Workflow, func() error { return compare(later) })
}

// detach returns a dry run that has all outcomes in memory, so that it can be executed after the command's Tx has
// ended. c's replay must have run from the top, since that is what loads the items of its batches.
func (c Checker) detach() *Replay {
	later := c.replay.DryRun()
	for _, s := range later.Steps {
		if s.Done() {
			s.Value = bytes.Clone(s.Outcome(c.replay.Tx))
		}
	}
	later.Run = later.Scratch(nil)
	later.Mode = detached
	later.Checking = new(Checks) // the function of an Update may read the clock
	return later
}

// EffectOf returns a function that describes what fn makes of a stored state.
func EffectOf[S, R any](fn func(*S) (R, error)) func(stored []byte) string {
	return func(stored []byte) string {
		var state S
		if stored != nil {
			state, _ = typed.Records[S]{}.Parse(stored) // the step has read it before
		}
		value, err := fn(&state)
		encoded, _ := typed.JSON{}.Marshal([]any{&state, &value, fmt.Sprint(err)}) // else all effects count as equal
		return string(encoded)
	}
}

// NoteEffect records what the callback of a new workflow.Update does to the state, for CompareEffect. The variables
// that the callback has captured must be the same in each replay, and only its effect reveals them. The callback itself
// may be nondeterministic, as by reading the clock. If repeated calls differ, nothing is recorded.
func (c Checker) NoteEffect(before []byte, apply func([]byte) string) {
	result := apply(before)
	time.Sleep(time.Microsecond)
	for range 2 * replays {
		if apply(before) != result {
			return
		}
	}
	record.Put(&c.replay.Checking.updates, c.replay.Taken-1, effect{before: bytes.Clone(before), result: result})
}

// CompareEffect holds the run if the Update that a replay has just passed would have done something else.
func (c Checker) CompareEffect(apply func([]byte) string) {
	if first, noted := c.replay.Checking.updates[c.replay.Taken-1]; noted && c.replay.Mode == Dry && apply(first.before) != first.result {
		c.replay.Misfit("%v would change the state differently in a replay: %s", c.replay.Steps[c.replay.Taken-1], NotDeterministic)
	}
}

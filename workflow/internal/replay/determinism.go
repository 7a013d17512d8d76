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

// Checker looks for nondeterminism in a test, by further replays.
type Checker struct{ replay *Replay }

// Checker returns that of r.
func (r *Replay) Checker() Checker { return Checker{r} }

// ChecksCapability is the capability with which ringcoretest.CrashAtEachStep runs its nodes. Each turn then replays its
// run several times, and holds it if anything differs.
const ChecksCapability = "ringcoretest.replay"

// replays is so high because a Go map of two entries yields them in the same order seven times in eight.
const replays = 64

// NotDeterministic is the usual cause of a replay that differs.
const NotDeterministic = "the function depends on time.Now, the order of a map, or a variable outside itself"

// Checks is what a turn shares with its replays in such a test.
type Checks struct {
	updates map[int]effect // by step
}

// effect is what the function of an Update has made of a state.
type effect struct {
	before []byte
	result string
}

// checkDeterminism has the run held unless replays end as the first has.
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
	// The clock cannot jump while a cluster runs. So the test takes this replay from the log, and calls it years later.
	later := last.Checker().detach()
	c.replay.Tx.Logger().Debug(ChecksCapability, c.replay.Origin.Workflow, func() error { return compare(later) })
}

// detach returns a dry run that outlasts the turn. c's replay must have run from the top, so that it has read all batches.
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

// NoteEffect records what the function of a new Update does, unless that varies by itself, as it may. What the function
// has captured is that step's arguments, and only its effect shows them.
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

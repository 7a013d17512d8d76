package workflow

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/ringcore/ringcore/typed"
)

// replayChecks is the capability with which ringcoretest.CrashAtEachStep runs its nodes. Each turn then replays its
// run several times, and holds it if anything differs.
const replayChecks = "ringcoretest.replay"

// replays is so high because a Go map of two entries yields them in the same order seven times in eight.
const replays = 64

const notDeterministic = "the function depends on time.Now, the order of a map, or a variable outside itself"

// checks is what a turn shares with its replays in such a test.
type checks struct {
	updates map[int]effect // by step
}

// effect is what the function of an Update has made of a state.
type effect struct {
	before []byte
	result string
}

// dryRun returns a Run that replays w's journal, and changes neither that nor w.
func (w *Run) dryRun() *Run {
	scratch := *w.turn
	scratch.header.Changes = maps.Clone(w.header.Changes)
	scratch.header.Course.ChangedFrom = maps.Clone(w.header.Course.ChangedFrom)
	again := &Run{turn: &scratch, key: w.key, origin: w.origin, mode: max(dry, w.mode), checking: w.checking}
	for _, s := range w.steps {
		again.steps = append(again.steps, new(*s))
	}
	return again
}

// checkDeterminism has the run held unless replays end as the call of w has.
func (w *Run) checkDeterminism(value json.RawMessage, failure error) {
	stopped := w.stopped
	compare := func(again *Run) error {
		valueAgain, failureAgain := again.execute()
		if again.stopped == stopped && bytes.Equal(value, valueAgain) && fmt.Sprint(failure) == fmt.Sprint(failureAgain) {
			return nil
		}
		return errors.New(cmp.Or(again.reason, fmt.Sprintf("a replay has ended differently after step %d: %s", again.taken, notDeterministic)))
	}
	time.Sleep(time.Microsecond) // a simulated clock stands still otherwise
	for range replays {
		if err := compare(w.dryRun()); err != nil {
			w.holdFor(err.Error())
			return
		}
	}
	if stopped == yields { // the next turn comes further
		return
	}
	// The clock cannot jump while a cluster runs. So the test takes this replay from the log, and calls it years later.
	later := w.detach()
	w.tx.Logger().Debug(replayChecks, w.origin.Workflow, func() error { return compare(later) })
}

// detach returns a dry run that outlasts the turn.
func (w *Run) detach() *Run {
	later := w.dryRun()
	for _, s := range later.steps {
		if s.done() {
			s.value = bytes.Clone(s.outcome(w.tx))
		}
	}
	later.tx = nil
	later.mode = detached
	later.checking = new(checks) // the function of an Update may read the clock
	return later
}

// effectOf returns a function that describes what fn makes of a stored state.
func effectOf[S, R any](fn func(*S) (R, error)) func(stored []byte) string {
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

// noteEffect records what the function of a new Update does, unless that varies by itself, as it may. What the function
// has captured is that step's arguments, and only its effect shows them.
func (w *Run) noteEffect(before []byte, apply func([]byte) string) {
	result := apply(before)
	time.Sleep(time.Microsecond)
	for range 2 * replays {
		if apply(before) != result {
			return
		}
	}
	put(&w.checking.updates, w.taken-1, effect{before: bytes.Clone(before), result: result})
}

// compareEffect holds the run if the Update that a replay has just passed would have done something else.
func (w *Run) compareEffect(apply func([]byte) string) {
	if first, noted := w.checking.updates[w.taken-1]; noted && w.mode == dry && apply(first.before) != first.result {
		w.misfit("%v would change the state differently in a replay: %s", w.steps[w.taken-1], notDeterministic)
	}
}

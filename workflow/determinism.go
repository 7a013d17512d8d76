package workflow

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"time"
)

// replayChecks is the capability with which ringcoretest.CrashAtEachStep runs its nodes. Each turn then replays its
// run several times, and holds it if anything differs.
const replayChecks = "ringcoretest.replay"

// replays is so high because a Go map of two entries yields them in the same order seven times in eight.
const replays = 64

const notDeterministic = "the function depends on time.Now, the order of a map, or a variable outside itself"

// digestOf is never 0.
func digestOf(key string, args any) uint32 {
	return crc32.ChecksumIEEE(append(encodeArgs(args), key...)) | 1
}

// dryRun returns a Run that replays the journal, and changes neither that nor t.
func (t *turn) dryRun(o origin, steps []*step) *Run {
	scratch := *t
	scratch.header.Changes = maps.Clone(t.header.Changes)
	return &Run{turn: &scratch, origin: o, steps: steps, dry: true}
}

// checkDeterminism has the run held unless replays end as the call of w has.
func (w *Run) checkDeterminism(value json.RawMessage, failure error) {
	time.Sleep(time.Microsecond) // a simulated clock stands still otherwise
	for range replays {
		again := w.dryRun(w.origin, w.steps)
		again.checking = true
		valueAgain, failureAgain := again.execute()
		same := again.stopped == w.stopped && bytes.Equal(value, valueAgain) && fmt.Sprint(failure) == fmt.Sprint(failureAgain)
		if !same {
			w.stopped = misfits
			w.reason = cmp.Or(again.reason, fmt.Sprintf("a replay has ended differently after step %d: %s", again.taken, notDeterministic))
			return
		}
	}
}

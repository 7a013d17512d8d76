package record

import (
	"strconv"

	"github.com/ringcore/ringcore/internal/services/runcalls"
)

// ExecutionsCapability says that all members take calls that name an execution, keep past runs, and obey StopOnCancel.
const ExecutionsCapability = runcalls.ExecutionsCapability

// executionLength is the number of hex digits in an execution.
const executionLength = 16

// ExecutionOf returns the execution of the run that begins with a seed. Its results must never change.
//
// The first seed is the one value that all releases store, and that lasts as long as the run: the header's ID changes at a
// Restart, and its time of start if a restore has the run begin again. It is hashed since idempotency keys follow from it.
func ExecutionOf(seed string) string { return Derive("execution", seed)[:executionLength] }

// Execution returns the ID of the run that has begun with o and has the header h.
func (o *Origin) Execution(h *Header) string {
	if o.Seed == "" { // release 4 has started it
		return ExecutionOf(strconv.FormatInt(h.Started, 10))
	}
	return ExecutionOf(o.Seed)
}

// Execution returns the ID of the store's run.
func (st *Store) Execution() string {
	o := st.LoadOrigin()
	return o.Execution(&st.header)
}

// Abandon notes a kill of a run that is out of tries: nobody is going to retry it, so a start may replace it.
func (h *Header) Abandon() { h.AbandonedAt = h.Ended }

// AwaitsRetry reports whether the run is out of tries, and has not been killed since.
func (h *Header) AwaitsRetry() bool { return h.Exhausted && h.AbandonedAt != h.Ended }

// NoteOtherParent records that the run, which is out of tries, has failed a parent that has not started it.
func (h *Header) NoteOtherParent() { h.OtherParent = true }

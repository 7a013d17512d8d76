package record

// The limits of a run's journal (its recorded steps). The cluster's status warns at half of either limit. Undo
// functions get their own allowance of the same size.
const (
	MaxSteps = 2000
	MaxBytes = 8 << 20 // of the outcomes that the function has read
)

// The limits of all batches of a run together. The cluster's status warns at half of the limits on items.
const (
	MaxItems      = 200_000
	MaxBatchBytes = 32 << 20 // limits the encoded items and, separately, their results
)

// Most turns are deferred commands, which may write 2 MiB. These limits keep a turn below that: it writes
// BytesPerTurn, and then either one more value, or the run's result, once for itself and once for each parent.
const (
	MaxValue     = 256 << 10      // of a run's arguments, signals, items, and the results of runs and local steps
	MaxArguments = 960 << 10      // of a task or a call; the rest of a deferred call's 1 MiB is for its return address
	MaxParents   = 4              // steps of other runs that wait for one run
	MaxTurn      = 2<<20 - 64<<10 // of a turn that ends with the state of an Update
	BytesPerTurn = 128 << 10
	StepsPerTurn = 128 // also lets the commands of the partition's other keys run in between
)

// SizeLimit returns how long the arguments of s may be, or the value of a local step or a signal.
//
// A cancel stores a task again. Format 1 does not record how long that is, so its tasks must stay short. Older releases
// replay, answer and cancel the long steps of format 2, and hold a run rather than begin one.
func (s *Step) SizeLimit() int {
	if (s.Kind == TaskStep || s.Kind == CallStep) && s.Format() >= Format2 {
		return MaxArguments
	}
	return MaxValue
}

// Full reports whether the turn has written enough, and must leave the rest to the next.
func (st *Store) Full() bool { return st.BytesWritten > BytesPerTurn }

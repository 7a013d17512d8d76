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
// BytesPerTurn and one more value, and then the run's result, once for itself and once for each parent.
const (
	MaxValue     = 256 << 10      // of arguments, signals, and the results of runs and local steps
	MaxParents   = 4              // steps of other runs that wait for one run
	MaxTurn      = 2<<20 - 64<<10 // of a turn that ends with the state of an Update
	BytesPerTurn = 128 << 10
	StepsPerTurn = 128 // also lets the partition's other keys have their turn
)

// Full reports whether the turn has written enough, and must leave the rest to the next.
func (st *Store) Full() bool { return st.BytesWritten > BytesPerTurn }

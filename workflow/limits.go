package workflow

// The limits of a run's journal (its recorded steps). The cluster's status warns at half of either limit. Undo
// functions get their own allowance of the same size.
const (
	MaxSteps = 2000
	MaxBytes = 8 << 20 // of the outcomes that the function has read
)

// Most turns are deferred commands, which may write 2 MiB. These limits keep a turn below that: it writes
// bytesPerTurn and one more value, and then the run's result, once for itself and once for each parent.
const (
	maxValue     = 256 << 10      // of arguments, signals, and the results of runs and local steps
	maxParents   = 4              // steps of other runs that wait for one run
	maxTurn      = 2<<20 - 64<<10 // of a turn that ends with the state of an Update
	bytesPerTurn = 128 << 10
	stepsPerTurn = 128 // also lets the partition's other keys have their turn
)

// checkSize holds the run if the function has made a value that is too long.
func (w *Run) checkSize(value []byte, what any) {
	if len(value) > maxValue {
		w.misfit("%v: the value has %d bytes, over %d: store it elsewhere, and pass its name", what, len(value), maxValue)
	}
}

// spend counts a value that this turn is about to write for s.
func (w *Run) spend(value []byte, s *step) {
	w.checkSize(value, s)
	w.bytesWritten += len(value)
}

// checkLimit stops a function that has used more of the journal than limit. That happens at the same place in each
// replay, since used counts only what this call has taken or read.
func (w *Run) checkLimit(used, limit int) {
	switch {
	case used > limit && !w.undoing:
		w.interrupt(full)
	case used > 2*limit:
		w.misfit("the Undo functions have used up their part of the journal")
	case used > limit/2:
		w.long = true
	}
}

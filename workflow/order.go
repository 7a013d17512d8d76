package workflow

import "slices"

// This file finds steps with one target that change places, as those of a loop over a Go map do. Only their arguments
// tell them apart, and a release may change those. So a run is held only if replays disagree with each other.

// order is what one call of the function has seen of the arguments.
type order struct {
	bytes     int        // of those that it has compared
	digests   []uint32   // by step; 0 where it has not compared them
	displaced []*step    // the steps to which it has given others than the journal has
	others    [][]uint32 // the digests of further replays, once they are needed
}

// Encoding arguments again costs time. Until some have differed, a replay does it only for the first 64 KiB of them,
// and for the latest steps.
const (
	latestSteps     = 8
	maxSampledBytes = 64 << 10
	maxOrderBytes   = 1 << 20
)

// samples reports whether this call checks the order of s.
func (w *Run) samples(s *step) bool {
	switch later := len(w.steps) - 1 - s.index; {
	case later == 0:
		return true
	case later < latestSteps, len(w.header.Course.Unordered) > 0:
		return w.order.bytes <= maxOrderBytes
	default:
		return s.kind != timerStep && w.order.bytes <= maxSampledBytes
	}
}

// noteArguments returns the digest of those that the code gives to an old step.
func (w *Run) noteArguments(s *step, encoded []byte) uint32 {
	if w.order.digests == nil {
		w.order.digests = make([]uint32, len(w.steps))
	}
	w.order.bytes += len(encoded)
	w.order.digests[s.index] = digestOf(s.target, encoded)
	return w.order.digests[s.index]
}

// checkOrder checks an old step that has got other arguments.
func (w *Run) checkOrder(s *step, digest uint32, args arguments) {
	if w.mode >= dry {
		return
	}
	if s.kind == timerStep {
		w.warnOfVaryingTimer(s)
		w.checkNotMoved(s, digest, args)
		w.order.displaced = append(w.order.displaced, s)
		return
	}
	unordered, examined := w.header.Course.Unordered[s.name]
	if unordered || !examined {
		put(&w.header.Course.Unordered, s.name, unordered)
		if recurs(append([]uint32{s.digest}, w.variants(s)...)) && !args.vary() {
			w.misfitOrder(s, "gets other arguments from one replay to the next")
		}
	}
	w.checkNotMoved(s, digest, args)
	if unordered {
		w.notice(doubtfulRun, "order", "took %v with other arguments, when its steps had no fixed order: check what it has made of that outcome", s)
	}
	w.order.displaced = append(w.order.displaced, s)
}

// warnOfVaryingTimer holds no run, since a random delay looks like the entries of a map, and does no harm.
func (w *Run) warnOfVaryingTimer(s *step) {
	if _, examined := w.header.Course.Unordered[s.name]; examined {
		return
	}
	put(&w.header.Course.Unordered, s.name, false)
	if recurs(append([]uint32{s.digest}, w.variants(s)...)) {
		w.notice(doubtfulRun, "timer", "gives %v another duration from one replay to the next, and may take it for another timer: sort the keys of a map, and draw random delays from w.Rand", s)
	}
}

// checkNotMoved checks a step whose arguments may belong to an earlier one.
func (w *Run) checkNotMoved(s *step, digest uint32, args arguments) {
	i := slices.IndexFunc(w.order.displaced, func(earlier *step) bool { return earlier.digest == digest && earlier.target == s.target })
	if i < 0 {
		return
	}
	if s.kind == timerStep {
		w.notice(doubtfulRun, "moved timer", "gives %v the duration of an earlier timer. If a release has added or moved a timer without a Change, they end at each other's times", s)
		return
	}
	// A release that sorts the map does not sort the journal.
	if w.header.Course.Unordered[s.name] || len(w.variants(w.order.displaced[i])) > 1 {
		if args.vary() {
			return
		}
		w.misfitOrder(s, "has got the arguments of an earlier step")
	}
	w.notice(doubtfulRun, "order", "gives %v the arguments of an earlier step. If a release has added or moved a step without a Change, one runs twice and one never", s)
}

func (w *Run) misfitOrder(s *step, what string) {
	put(&w.header.Course.Unordered, s.name, true)
	w.misfit("%v %s: %s, or did when the run took its steps", s, what, notDeterministic)
}

// variants returns the digests that s gets in this call and in further replays, without direct repetitions.
func (w *Run) variants(s *step) []uint32 {
	for len(w.order.others) < replays {
		again := w.dryRun()
		_, _ = again.execute() // only its steps matter
		w.order.others = append(w.order.others, again.order.digests)
	}
	all := []uint32{w.order.digests[s.index]}
	for _, digests := range w.order.others {
		if digests != nil && digests[s.index] != 0 {
			all = append(all, digests[s.index])
		}
	}
	return slices.Compact(all)
}

// recurs reports whether a digest comes back. The entries of a map do. A time or a fresh ID does not, and belongs to no
// other step.
func recurs(digests []uint32) bool {
	distinct := slices.Compact(slices.Sorted(slices.Values(digests)))
	return len(distinct) < len(digests)
}

package replay

import (
	"slices"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file detects steps whose order varies between replays, as when a function ranges over a Go map and starts the
// same task for each entry. Each step would then get the outcome of another entry.
//
// Such steps differ only in their arguments, of which the journal has a digest. But a digest that differs proves
// nothing, since a deploy may change a step's arguments. So when one differs, the run is replayed many more times with
// the same code. It is held (suspended) only if those replays disagree with each other, or have done so before.

// order is what one call of the function has found by comparing its steps' arguments with the recorded digests.
type order struct {
	bytes     int            // of those that it has compared
	digests   []uint32       // by step; 0 where it has not compared them
	displaced []*record.Step // the steps to which it has given others than the journal has
	others    [][]uint32     // the digests of further replays, once they are needed
}

// Comparing a step's arguments means encoding them again, which costs time. So a replay compares only the first 64 KiB
// of arguments, and those of the latest steps. Once some arguments of the run have differed, it compares up to 1 MiB.
const (
	latestSteps     = 8
	maxSampledBytes = 64 << 10
	maxOrderBytes   = 1 << 20
)

// samples reports whether this replay compares the arguments of s, within the limits above.
func (m matcher) samples(s *record.Step) bool {
	switch later := len(m.replay.Steps) - 1 - s.Index; {
	case later == 0:
		return true
	case later < latestSteps, len(m.replay.Header.Course.Unordered) > 0:
		return m.replay.order.bytes <= maxOrderBytes
	default:
		return s.Kind != record.TimerStep && m.replay.order.bytes <= maxSampledBytes
	}
}

// noteArguments notes and returns the digest of the arguments that this replay gives to the recorded step s.
func (m matcher) noteArguments(s *record.Step, encoded []byte) uint32 {
	if m.replay.order.digests == nil {
		m.replay.order.digests = make([]uint32, len(m.replay.Steps))
	}
	m.replay.order.bytes += len(encoded)
	m.replay.order.digests[s.Index] = digestOf(s.Target, encoded)
	return m.replay.order.digests[s.Index]
}

// checkOrder is called for a recorded step whose arguments differ in this replay. It holds the run if replays of
// the same code take the steps in different orders.
func (m matcher) checkOrder(s *record.Step, digest uint32, args Arguments) {
	if m.replay.Mode >= Dry {
		return
	}
	if s.Kind == record.TimerStep {
		m.warnOfVaryingTimer(s)
		m.checkNotMoved(s, digest, args)
		m.replay.order.displaced = append(m.replay.order.displaced, s)
		return
	}
	unordered, examined := m.replay.Header.Course.Unordered[s.Name]
	if unordered || !examined {
		m.replay.Header.Course.NoteUnordered(s.Name, unordered)
		if recurs(append([]uint32{s.Digest}, m.variants(s)...)) && !args.vary() {
			m.misfitOrder(s, "gets other arguments from one replay to the next")
		}
	}
	m.checkNotMoved(s, digest, args)
	if unordered {
		m.replay.Store.Notice(record.DoubtfulRun, "order", "took %v with other arguments, when its steps had no fixed order: check what it has made of that outcome", s)
	}
	m.replay.order.displaced = append(m.replay.order.displaced, s)
}

// warnOfVaryingTimer warns if a timer's duration varies between replays. It does not hold the run, because a harmless
// random delay cannot be told from timers that are set in the order of a map.
func (m matcher) warnOfVaryingTimer(s *record.Step) {
	if _, examined := m.replay.Header.Course.Unordered[s.Name]; examined {
		return
	}
	m.replay.Header.Course.NoteUnordered(s.Name, false)
	if recurs(append([]uint32{s.Digest}, m.variants(s)...)) {
		m.replay.Store.Notice(record.DoubtfulRun, "timer", "gives %v another duration from one replay to the next, and may take it for another timer: sort the keys of a map, and draw random delays from w.Rand", s)
	}
}

// checkNotMoved checks whether s has got the arguments that the journal records for an earlier step, which itself has
// got others. The work for those arguments would be done twice. It holds the run if the order is known to vary, and
// else warns.
func (m matcher) checkNotMoved(s *record.Step, digest uint32, args Arguments) {
	i := slices.IndexFunc(m.replay.order.displaced, func(earlier *record.Step) bool { return earlier.Digest == digest && earlier.Target == s.Target })
	if i < 0 {
		return
	}
	if s.Kind == record.TimerStep {
		m.replay.Store.Notice(record.DoubtfulRun, "moved timer", "gives %v the duration of an earlier timer. If a release has added or moved a timer without a Change, they end at each other's times", s)
		return
	}
	// The run stays held even if a deploy has since sorted the map's keys, because its journal still has the unsorted
	// order.
	if m.replay.Header.Course.Unordered[s.Name] || len(m.variants(m.replay.order.displaced[i])) > 1 {
		if args.vary() {
			return
		}
		m.misfitOrder(s, "has got the arguments of an earlier step")
	}
	m.replay.Store.Notice(record.DoubtfulRun, "order", "gives %v the arguments of an earlier step. If a release has added or moved a step without a Change, one runs twice and one never", s)
}

func (m matcher) misfitOrder(s *record.Step, what string) {
	m.replay.Header.Course.NoteUnordered(s.Name, true)
	m.replay.Misfit("%v %s: %s, or did when the run took its steps", s, what, NotDeterministic)
}

// variants returns the digests of the arguments that s gets in this call and in many extra replays. Equal digests in a
// row are reduced to one, so a deterministic function gives a single digest.
func (m matcher) variants(s *record.Step) []uint32 {
	for len(m.replay.order.others) < replays {
		again := m.replay.DryRun()
		_, _ = again.Execute() // only its steps matter
		m.replay.order.others = append(m.replay.order.others, again.order.digests)
	}
	all := []uint32{m.replay.order.digests[s.Index]}
	for _, digests := range m.replay.order.others {
		if digests != nil && digests[s.Index] != 0 {
			all = append(all, digests[s.Index])
		}
	}
	return slices.Compact(all)
}

// recurs reports whether a digest appears twice, as in A, B, A. That is typical of arguments from a map's entries.
// Arguments with a time or a fresh ID never repeat, and are harmless, since they cannot be those of another step.
func recurs(digests []uint32) bool {
	distinct := slices.Compact(slices.Sorted(slices.Values(digests)))
	return len(distinct) < len(digests)
}

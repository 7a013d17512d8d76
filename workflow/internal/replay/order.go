package replay

import (
	"slices"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file finds steps with one target that change places, as those of a loop over a Go map do. Only their arguments
// tell them apart, and a release may change those. So a run is held only if replays disagree with each other.

// order is what one call of the function has seen of the arguments.
type order struct {
	bytes     int            // of those that it has compared
	digests   []uint32       // by step; 0 where it has not compared them
	displaced []*record.Step // the steps to which it has given others than the journal has
	others    [][]uint32     // the digests of further replays, once they are needed
}

// Encoding arguments again costs time. Until some have differed, a replay does it only for the first 64 KiB of them,
// and for the latest steps.
const (
	latestSteps     = 8
	maxSampledBytes = 64 << 10
	maxOrderBytes   = 1 << 20
)

// samples reports whether this call checks the order of s.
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

// noteArguments returns the digest of those that the code gives to an old step.
func (m matcher) noteArguments(s *record.Step, encoded []byte) uint32 {
	if m.replay.order.digests == nil {
		m.replay.order.digests = make([]uint32, len(m.replay.Steps))
	}
	m.replay.order.bytes += len(encoded)
	m.replay.order.digests[s.Index] = digestOf(s.Target, encoded)
	return m.replay.order.digests[s.Index]
}

// checkOrder checks an old step that has got other arguments.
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

// warnOfVaryingTimer holds no run, since a random delay looks like the entries of a map, and does no harm.
func (m matcher) warnOfVaryingTimer(s *record.Step) {
	if _, examined := m.replay.Header.Course.Unordered[s.Name]; examined {
		return
	}
	m.replay.Header.Course.NoteUnordered(s.Name, false)
	if recurs(append([]uint32{s.Digest}, m.variants(s)...)) {
		m.replay.Store.Notice(record.DoubtfulRun, "timer", "gives %v another duration from one replay to the next, and may take it for another timer: sort the keys of a map, and draw random delays from w.Rand", s)
	}
}

// checkNotMoved checks a step whose arguments may belong to an earlier one.
func (m matcher) checkNotMoved(s *record.Step, digest uint32, args Arguments) {
	i := slices.IndexFunc(m.replay.order.displaced, func(earlier *record.Step) bool { return earlier.Digest == digest && earlier.Target == s.Target })
	if i < 0 {
		return
	}
	if s.Kind == record.TimerStep {
		m.replay.Store.Notice(record.DoubtfulRun, "moved timer", "gives %v the duration of an earlier timer. If a release has added or moved a timer without a Change, they end at each other's times", s)
		return
	}
	// A release that sorts the map does not sort the journal.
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

// variants returns the digests that s gets in this call and in further replays, without direct repetitions.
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

// recurs reports whether a digest comes back. The entries of a map do. A time or a fresh ID does not, and belongs to no
// other step.
func recurs(digests []uint32) bool {
	distinct := slices.Compact(slices.Sorted(slices.Values(digests)))
	return len(distinct) < len(digests)
}

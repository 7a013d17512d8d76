package workflow

import "slices"

// A function may have given up on a step without cancelling it: after a timeout, or a cancel of the run. A retry leaves
// such a step dormant. It keeps its failure, and begins again only if the function comes to wait for it.

// noteRace records the result of a First.
func (w *Run) noteRace(rivals []*step, winner *step) {
	for _, s := range rivals {
		s.lostAt = w.taken
		s.beaten = winner.progress == succeeded
	}
	winner.wonIn = w
}

// leftBehind follows a replay. It reports whether the function has gone on without s. cause is that of repeatable.
func (w *Run) leftBehind(s *step, cause *sighting) bool {
	awaited := func(g sighting) bool { return g.step == s && g.read }
	if !s.kind.actsOutside() || slices.ContainsFunc(w.sightings.all, awaited) {
		return false
	}
	lostRace := s.wonIn != w && s.lostAt > 0 && (s.beaten || s.lostAt < w.taken)
	return lostRace || w.header.precedesCancel(s) || cause == nil && w.mayStillFail()
}

// mayStillFail follows a replay. It reports whether the function has acted on an error, and now wants a new step. A
// release may only have added that to its handling of the error.
func (w *Run) mayStillFail() bool {
	read := func(g sighting) bool { return g.read }
	return w.stopped == yields && slices.ContainsFunc(w.sightings.all[:w.sightings.final], read)
}

// isDormant reports whether a wait would begin s again. It does not once the function has cancelled s, or has failed.
func (w *Run) isDormant(s *step) bool {
	return s.progress == failed && s.sightedBy != w && s.index >= w.undoFrom && slices.Contains(w.header.Course.Dormant, s.index)
}

// wake ends the turn if one of the steps is dormant. The next replay begins those again, since it has their arguments.
func (w *Run) wake(steps []*step) {
	var woken []int
	for _, s := range steps {
		if w.isDormant(s) {
			woken = append(woken, s.index)
		}
	}
	if len(woken) == 0 {
		return
	}
	w.beforeWrite()
	slices.Sort(woken)
	c := &w.header.Course
	c.Dormant = without(c.Dormant, woken)
	c.Again = slices.Compact(woken)
	w.interrupt(yields)
}

// warnOfDormantSteps is for a function that has ended. It may have relied on a step for which it never waits.
func (w *Run) warnOfDormantSteps() {
	if i := slices.IndexFunc(w.steps, w.isDormant); i >= 0 {
		w.notice(doubtfulRun, "dormant", "has not repeated %v in its retry, since it had stopped waiting for that step: check whether its work is still needed", w.steps[i])
	}
}

func without(all, some []int) []int {
	return slices.DeleteFunc(slices.Clone(all), func(i int) bool { return slices.Contains(some, i) })
}

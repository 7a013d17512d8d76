package workflow

import (
	"iter"
	"slices"
)

// Finished waits for the steps, and yields the index of each once, in the order in which they finish. Wait on that step
// then returns its outcome at once.
//
//	for i, err := range workflow.Finished(w, copies...) {
//		if err != nil {
//			return err
//		}
//		rows, err := copies[i].Wait()
//		…
//	}
//
// err is not the step's error. It is nil unless a cancel of the run has interrupted the wait, and the index is then that
// of the first step which the loop has not had yet. If you leave the loop early, the other steps continue.
//
// Each round is a [Run.First] of the remaining steps, and so is a step of the journal itself.
func Finished[S Step](w *Run, steps ...S) iter.Seq2[int, error] {
	return func(yield func(int, error) bool) {
		indexes := make([]int, len(steps))
		left := make([]Step, len(steps))
		for i, s := range steps {
			indexes[i], left[i] = i, s
		}
		for len(left) > 0 {
			first, err := w.First(left...)
			at := max(slices.Index(left, first), 0)
			if !yield(indexes[at], err) {
				return
			}
			indexes = slices.Delete(indexes, at, at+1)
			left = slices.Delete(left, at, at+1)
		}
	}
}

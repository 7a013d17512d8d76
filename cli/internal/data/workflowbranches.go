package data

import "iter"

// byBranch yields the index of each step, and how many branches lie around it. A branch's steps follow the one that begins it.
func byBranch(steps []runStep) iter.Seq2[int, int] {
	of := make(map[int][]int) // by runStep.Branch
	for i := range steps {
		of[steps[i].Branch] = append(of[steps[i].Branch], i)
	}
	return func(yield func(int, int) bool) {
		var visit func(branch, depth int) bool
		visit = func(branch, depth int) bool {
			for _, i := range of[branch] {
				if !yield(i, depth) || !visit(i+1, depth+1) {
					return false
				}
			}
			return true
		}
		visit(0, 0)
	}
}

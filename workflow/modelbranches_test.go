package workflow_test

import (
	"github.com/ringcore/ringcore/workflow"
)

// runBranches doubles N in a pool, whose branches add to one sum. A branch beside them is cancelled, and its compensation adds
// what is missing.
func (op operation) runBranches(w *workflow.Run) (sum int, _ error) {
	beside := branch(w, "beside", func() error {
		w.Undo(func() error {
			sum += 2
			return sleep(w, 1)
		})
		return workflow.Do(w, endless, none{}).Err()
	})
	_, err := poolOf(w, upTo(op.N-1), 1+op.N%3, func(int) (int, error) {
		n, err := op.readDoubled(w, workflow.Do(w, double, op.stamp(1)))
		sum += n
		return n, err
	})
	if err != nil {
		return 0, err
	}
	beside.Cancel()
	err = matches(beside.Err(), workflow.ErrCanceled)
	return sum, err
}

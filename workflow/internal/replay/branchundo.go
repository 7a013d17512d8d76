package replay

import (
	"slices"

	"github.com/ringcore/ringcore/workflow/internal/record"
)

// This file has the Undo functions of a branch.
//
// An operator may skip one, as one of the run. But a replay cannot just pass over it: it may have changed variables that other
// branches have read, and its steps lie among theirs. So a skipped function is called again as far as it had come. It is left
// where it fails or wants a new step, or else at the time of the skip, which is an event like any other.

// branchUndo is the call of a branch's Undo function.
type branchUndo struct {
	call record.UndoCall
	skip *record.UndoCall // nil unless an operator has skipped it
}

// Compensates reports whether the code that now runs is an Undo function, or a branch that one has begun.
func (r *Replay) Compensates() bool {
	if b := r.inBranch(); b != nil {
		return b.compensates
	}
	return r.Undoing
}

// undoBranch is undoAll for b, which is current.
func (r *Replay) undoBranch(b *branch) {
	b.stage = undoing
	r.stopWork(b.steps)
	b.compensates = true
	for i, undo := range slices.Backward(b.undos) {
		r.pass()
		first := len(b.steps)
		r.callUndo(b, record.UndoCall{Branch: int(b.number()), Number: i + 1, From: r.Taken}, undo.fn)
		undo.Steps = b.steps[first:]
		r.CalledUndos = append(r.CalledUndos, undo)
	}
}

// stopBranches begins undoAll. No retry can take a failure back once the run's own Undo functions have begun.
func (r *Replay) stopBranches() {
	r.stopWork(r.branches.root.steps)
	for _, g := range r.Sightings.All {
		g.Step.Seen.Final = g.Step.Seen.Final || len(r.Undos) > 0
	}
}

// stopWork cancels the branches of the current one and some of its steps, and waits for them.
func (r *Replay) stopWork(steps []*record.Step) {
	for _, c := range r.branches.current.children {
		r.cancelBranch(c)
	}
	r.finishAmongBranches(steps)
	r.awaitChildren()
}

func (r *Replay) callUndo(b *branch, call record.UndoCall, fn func() error) {
	first := len(b.steps)
	b.inUndo = &branchUndo{call: call, skip: r.skipOf(call)}
	if b.inUndo.skip != nil {
		r.callSkipped(fn)
		r.endUnwinding(b)
		r.stopWork(b.steps[first:])
		for _, s := range b.steps[first:] {
			s.Seen.Read = true // the operator knows of their failures
		}
	} else {
		err := fn()
		r.proceed()
		if err != nil {
			r.Misfit("Undo function %d has failed after %d steps: %v", call.Number, r.Taken, err)
		}
		r.joinBranches()
	}
	b.inUndo = nil
}

// callSkipped returns however fn ends, unless the whole call does.
func (r *Replay) callSkipped(fn func() error) {
	defer func() {
		if r.Stopped == NotStopped && !r.branches.dropping {
			_ = recover()
			r.callback = inNoCallback
		}
	}()
	_ = fn() // the operator knows of its failure
}

// leaveIfSkipped is called before a step of b.
func (r *Replay) leaveIfSkipped(b *branch) {
	if u := b.inUndo; u != nil && u.skip != nil && r.Taken >= u.skip.To {
		b.unwind()
	}
}

// noteFailedUndo is called when the run is about to be held. If a branch is in an Undo function, that is the one to retry or
// to skip.
func (r *Replay) noteFailedUndo() {
	if b := r.inBranch(); b != nil && b.inUndo != nil {
		r.InUndo = b.inUndo.call
	}
}

// FindWaitingUndo follows a call that has stopped at a wait. It sets InUndo to the Undo function of a branch that has waited
// longest, if there is one. One that is skipped already counts only if there is no other.
func (r *Replay) FindWaitingUndo() {
	if r.branches == nil || r.Stopped != Waits {
		return
	}
	for _, b := range r.branches.parked {
		if b.inUndo == nil {
			continue
		}
		r.InUndo = b.inUndo.call
		if b.inUndo.skip == nil {
			return
		}
	}
}

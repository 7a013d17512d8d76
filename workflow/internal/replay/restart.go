package replay

// restartAdvice is what one call of the function needs for ShouldRestart.
type restartAdvice struct {
	due   bool // it has used a quarter of a limit
	given bool // ShouldRestart has returned true
	taken int  // the steps that it had taken at its last call of ShouldRestart
	calls int  // of ShouldRestart, since the last of those steps

	asked   bool // it has called ShouldRestart
	firstAt int  // Replay.position at the first of those calls
}

// ShouldRestart is workflow.Run.ShouldRestart.
//
// The answer cannot simply be whether the function has used a quarter of a limit. A deploy may add the call to a loop
// whose runs are long already, or may read an outcome that the old code ignored. A replay would then restart before the
// end of its recorded steps, and the run would be suspended as a mismatch. So the answer becomes true only at a point
// that no earlier call of the function has passed. The header records that point, and replays get false before it and
// true from it on.
//
// The answer is also false until the function has passed a step or a wait since it first asked. The steps before a loop run
// again after each restart. If they alone made the answer true, the loop would restart for ever without doing a round.
func (r *Replay) ShouldRestart() bool {
	if r.Enter() != nil {
		return false
	}
	if !r.restart.asked {
		r.restart.asked = true
		r.restart.firstAt = r.position
	}
	call := r.restart.countCall(r.Taken)
	if advised, decided := r.Header.Course.RestartAdvice(r.Taken, call); decided {
		r.restart.given = advised
		return advised
	}
	hasDoneARound := r.position > r.restart.firstAt
	if !r.restart.due || !hasDoneARound || r.Mode != Live || r.wentPast() {
		return false
	}
	r.Header.Course.AdviseRestart(r.Taken, call)
	r.restart.given = true
	return true
}

// forgetUnaskedRestart is called before each write to the journal. It deletes the recorded point unless this call has
// been told to restart. After a rollback, code without ShouldRestart takes steps beyond that point. If the newer code
// is deployed again, it must not restart before those steps.
func (r *Replay) forgetUnaskedRestart() {
	if !r.restart.given {
		r.Header.Course.ForgetRestartAdvice()
	}
}

// countCall counts a call of ShouldRestart, and returns how many came before it since the function's last step.
func (a *restartAdvice) countCall(taken int) int {
	if a.taken != taken {
		a.taken = taken
		a.calls = 0
	}
	a.calls++
	return a.calls - 1
}

// NoteUse makes a restart due once the function has used a quarter of a limit. The cluster's status warns only beyond a
// half, which leaves another quarter for the round of the loop that is under way.
func (r *Replay) NoteUse(used, limit int) {
	if used >= limit/4 {
		r.restart.due = true
	}
}

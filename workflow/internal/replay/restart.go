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
// What the function has used of the journal cannot decide alone. A release may add the call to a loop whose runs are long
// already, or read an outcome that it has ignored so far. A replay would then restart in the middle of the journal, and
// the run would be held. So the answer turns true only where no earlier turn has been, and the header records that
// place. A false answer needs no record.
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

// forgetUnaskedRestart precedes each write. A release that was rolled back goes on without asking, so ShouldRestart must
// find a later place when it returns.
func (r *Replay) forgetUnaskedRestart() {
	if !r.restart.given {
		r.Header.Course.ForgetRestartAdvice()
	}
}

// countCall returns the number of earlier calls since the function's last step.
func (a *restartAdvice) countCall(taken int) int {
	if a.taken != taken {
		a.taken = taken
		a.calls = 0
	}
	a.calls++
	return a.calls - 1
}

// NoteUse advises a restart from a quarter of a limit on. Status warns beyond a half. So a loop whose rounds are alike
// gets no warning, unless a single round deserves one.
func (r *Replay) NoteUse(used, limit int) {
	if used >= limit/4 {
		r.restart.due = true
	}
}

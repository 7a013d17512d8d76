package record

// RestartPoint is the call of Run.ShouldRestart that has first returned true.
type RestartPoint struct {
	Of    string `json:"of"`    // the header's ID. An older release empties the journal, and keeps this field without knowing it
	Taken int    `json:"taken"` // the steps that the function had taken
	Call  int    `json:"call"`  // its earlier calls of ShouldRestart since the last of those
}

// AdviseRestart makes ShouldRestart true from a call on.
func (c *Course) AdviseRestart(taken, call int) {
	c.RestartFrom = RestartPoint{Of: c.Of, Taken: taken, Call: call}
}

// ForgetRestartAdvice undoes AdviseRestart.
func (c *Course) ForgetRestartAdvice() { c.RestartFrom = RestartPoint{} }

// RestartAdvice returns the answer to a call of ShouldRestart. decided is false until some call has returned true.
func (c *Course) RestartAdvice(taken, call int) (advised, decided bool) {
	from := c.RestartFrom
	if from.Of != c.Of {
		return false, false
	}
	return taken > from.Taken || taken == from.Taken && call >= from.Call, true
}

package record

import (
	"bytes"

	"github.com/ringcore/ringcore/internal/services/roster"
	"github.com/ringcore/ringcore/typed"
)

// ParseHead is the roster.Parser of runs. Each replica calls it for each turn, so it skims a packed header in place.
func ParseHead(header []byte) (h roster.Head) {
	if !isPacked(header) {
		return parsePlainHead(header)
	}
	f := fieldsOf(header)
	others := f.text()
	busy := bytes.Contains(others, []byte(`"overdue":true`)) // a false match only has the run read
	f.text()                                                 // the ID
	h.Workflow = f.text()
	h.State = f.text()
	f.text() // the seed
	h.Started = f.number()
	ended := f.number()
	for range 5 { // up to the end of the gathering
		f.number()
	}
	extras := Extras(f.number())
	busy = busy || extras&stepsApart != 0
	for range f.length() { // the awaited steps
		f.number()
	}
	for range f.length() {
		step := f.text()
		busy = busy || isOpen(step, EachStep)
		h.HasTask = h.HasTask || isOpen(step, TaskStep)
	}
	if f.damaged {
		return roster.Head{}
	}
	h.Busy = busy
	if State(h.State).Ended() {
		h.Traits = roster.Traits{}
	}
	if State(h.State) == Failed {
		decoded, _, _ := typed.Decode[Header](nil, others) // else the failure is unknown, and the run is read
		decoded.Ended = ended
		h.Failure = decoded.failure()
	}
	return h
}

func (h *Header) failure() roster.Failure {
	switch {
	case h.Ended == 0:
	case h.RefusedAt == h.Ended:
		return roster.Refusal
	case h.FaultedAt == h.Ended:
		return roster.Unexpected
	}
	return roster.UnknownFailure
}

// isOpen reports whether an encoded step is an open one of that kind.
func isOpen(step []byte, kind Kind) bool {
	if len(step) < stepHead {
		return true // whoever reads it reports the damage
	}
	return Kind(step[1]) == kind && Progress(step[2]) < StepSucceeded
}

func parsePlainHead(header []byte) roster.Head {
	h, _, err := typed.Decode[Header](nil, header)
	if err != nil {
		return roster.Head{}
	}
	traits := roster.Traits{Busy: !h.State.Ended(), Failure: h.failure()}
	return roster.Head{Workflow: []byte(h.Workflow), State: []byte(h.State), Started: h.Started, Traits: traits}
}

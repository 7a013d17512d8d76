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
	busy := bytes.Contains(f.text(), []byte(`"overdue":true`)) // a false match only has the run read
	f.text()                                                   // the ID
	h.Workflow = f.text()
	h.State = f.text()
	f.text() // the seed
	h.Started = f.number()
	for range 6 { // up to the end of the gathering
		f.number()
	}
	extras := Extras(f.number())
	busy = busy || extras&stepsApart != 0
	for range f.length() { // the awaited steps
		f.number()
	}
	for range f.length() {
		step := f.text()
		busy = busy || mayRetry(step)
	}
	if f.damaged {
		return roster.Head{}
	}
	h.Busy = busy && !State(h.State).Ended()
	return h
}

// mayRetry reports whether an encoded step is an open task or batch.
func mayRetry(step []byte) bool {
	if len(step) < stepHead {
		return true // whoever reads it reports the damage
	}
	hasTries := Kind(step[1]) == TaskStep || Kind(step[1]) == EachStep
	return hasTries && Progress(step[2]) < StepSucceeded
}

func parsePlainHead(header []byte) roster.Head {
	h, _, err := typed.Decode[Header](nil, header)
	if err != nil {
		return roster.Head{}
	}
	return roster.Head{Workflow: []byte(h.Workflow), State: []byte(h.State), Started: h.Started, Busy: !h.State.Ended()}
}

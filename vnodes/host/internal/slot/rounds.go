package slot

import (
	"github.com/ringcore/ringcore/internal/admission"
)

// LogProgress says how far a slot has applied its log.
type LogProgress struct {
	Last      uint64 // the index of the log's last entry
	Unapplied uint64 // of the first whose writes the records lack; math.MaxUint64 if there is none
	Time      uint64 // of the last entry that is applied
	Partial   bool   // the slot is copying its leader's records, which come in the order of their keys
}

// Readable reports whether the slot has all that it has acknowledged, and would answer a coverage call at once.
func (v *Vnode) Readable() bool {
	if v.doubted() {
		v.Post((*Vnode).applyDoubts)
		return false
	}
	return v.May(admission.Fold) && v.begun.Load() && v.Check() == nil
}

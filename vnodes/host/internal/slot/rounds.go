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

// Breaks changes whenever the writes that Table.Appending is told of may differ from those that the records get: the
// slot is being filled, or an append has failed.
func (v *Vnode) Breaks() uint32 { return v.breaks.Load() }

// retractingOnFailure wraps the done of an append whose writes have been noted already.
func (v *Vnode) retractingOnFailure(done func(error)) func(error) {
	return func(err error) {
		if err != nil {
			v.breaks.Add(1)
			v.Post((*Vnode).rereadOpenRecords)
		}
		done(err)
	}
}

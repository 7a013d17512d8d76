package record

import "github.com/ringcore/ringcore/internal/services/txstate"

// Residents returns the host's place for the run's function, in a command.
func (r Run) Residents() txstate.Residents { return hostOf(r.Tx) }

// Shed drops what Outcome and LoadBatch can read again.
func (s *Step) Shed() {
	if len(s.Value) > maxInline {
		s.Value = nil
	}
	s.Batch = nil
}

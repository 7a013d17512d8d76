package tracing

import (
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// CapState in a Hello's Caps says that the speaker also reads the State of a request's trace.
const CapState = "trace-state"

// Peer says how much of a trace the other end of a connection reads.
type Peer struct{ traces, states bool }

// PeerOf reads the capabilities of a Hello.
func PeerOf(caps []string) Peer {
	return Peer{traces: slices.Contains(caps, wire.CapTrace), states: slices.Contains(caps, CapState)}
}

// Readable returns what may be sent of t, which may be nil.
func (p Peer) Readable(t *wire.Trace) *wire.Trace {
	switch {
	case !p.traces:
		return nil
	case !p.states:
		return t.WithState("")
	}
	return t
}

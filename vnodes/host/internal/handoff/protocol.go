package handoff

import (
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// A handoff stream: the sender's frames, and the receiver's answer to each, in
// order, with the frame's id.
//
//	sender                                       receiver
//	request OpHandoff  transfer.Opening (JSON)   OK, or why not
//	chunk   OpHandoff  writes of a service       OK when they are durable; if staged, when written
//	…
//	request OpHandoff  streamEnd (JSON), FlagLast
//	                                             OK (READY) when all is verified and noted durably
//
// Up to transfer.Window frames are unanswered at a time.

// keptAnswer tells the sender what it need not send again.
type keptAnswer struct {
	Services map[string]keptRecords `json:"services,omitempty"`
}

// keptRecords is what a receiver has of a service from earlier streams.
type keptRecords struct {
	Key []byte `json:"key,omitempty"` // all that the sender folded up to this key; empty if that is not known any more
}

type streamEnd struct {
	Digests map[string]storage.Digest    `json:"digests,omitempty"` // by service: what the receiver must hold now, with stage
	Groups  map[string]*journal.LogState `json:"groups,omitempty"`  // by service, of those that have a log
}

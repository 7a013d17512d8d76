package routing

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/pinned"
)

// pinnedReplier is the Replier of a pinned operation. It holds the tenure, because a field for that in operation would make
// the allocation of every call larger.
type pinnedReplier struct {
	wire.Replier
	tenure context.Context
}

// pin keeps o on this node, and ends it with tenure.
func (o *operation) pin(tenure context.Context) {
	o.pinned = true
	o.to = pinnedReplier{o.to, tenure}
}

// outlivesTenure reports whether o is pinned, and must not run any more. It is safe for concurrent use.
func (o *operation) outlivesTenure() bool {
	return o.pinned && o.to.(pinnedReplier).tenure.Err() != nil
}

// endPinned ends an operation that has outlived its tenure.
func (o *operation) endPinned() {
	code := wire.Unavailable
	if o.ran {
		code = wire.Maybe
	}
	o.finish(code, []byte(pinned.Ended))
}

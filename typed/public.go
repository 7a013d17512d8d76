package typed

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// checkCaller refuses an end user, unless the method is public. The node that has served the user has checked that too,
// but may be of another release.
func (f *Method) checkCaller(tx *ringcore.Tx) error {
	if tx.Caller() != "" && !f.public {
		return ringcore.Errorf(wire.NotSupported, "the %s %q is not public on the node that runs it: end users call only what is declared Public", f.kind, f.name)
	}
	return nil
}

// End users have a pair of maps like repliesMap and requestsMap, whose keys are
//
//	uvarint len, the user's name | rest: the idempotency key
const (
	userRepliesMap  = "\x00user-replies"
	userRequestsMap = "\x00user-requests"
)

// replyPlace is where the reply to a call with an idempotency key is stored.
type replyPlace struct {
	replies  string // the name of a map
	requests string // the name of a map
	entry    []byte // the key in both
}

// placeOf gives each caller places of its own. A stored reply is returned without the handler, which could refuse.
func placeOf(tx *ringcore.Tx, id []byte) replyPlace {
	if tx.Caller() == "" {
		return replyPlace{repliesMap, requestsMap, id}
	}
	return replyPlace{userRepliesMap, userRequestsMap, append(wire.AppendString(nil, tx.Caller()), id...)}
}

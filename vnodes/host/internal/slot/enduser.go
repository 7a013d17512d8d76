package slot

import (
	"errors"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/fact"
	"github.com/ringcore/ringcore/internal/services/enduser"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// takeCaller moves the end user's name, if there is one, from the body of a command or query to tx. It returns the rest.
func takeCaller(tx *vnodes.Tx, body []byte) ([]byte, error) {
	call := (*bridge.Tx[vnodes.Record])(tx).Call()
	if !header.NamesUser(body) {
		call.Caller = "" // the commands of a batch share a Tx
		return body, nil
	}
	if tx.Capability(enduser.Capability) == 0 { // an older member passes on whatever a client has sent
		return nil, enduser.ErrNotSupported
	}
	h, inner := header.Parse(body, header.EndUser)
	call.Caller = string(h.User)
	return inner, nil
}

// takeLeaderMark notes whether the service's own WhileLeading has sent a command, and returns the rest of its body. The mark
// counts only before the whole body, where the entrances look for it, and once no member passes it on from a client. Otherwise
// it reads as a method that no service has.
func (x *running) takeLeaderMark(body []byte) []byte {
	if !header.FromLeader(body) || x.tx.Capability(header.LeaderCapability) == 0 {
		return body
	}
	x.byLeader = true
	_, rest := header.Parse(body, header.Leader)
	return rest
}

// errorForCaller encodes the error that a command or query has returned, and marks it if its end user may read it.
func errorForCaller(tx *vnodes.Tx, err error) error {
	if err == nil || tx.Caller() == "" || tx.Capability(enduser.Capability) < enduser.MarksErrors {
		return service.UserError(err)
	}
	if !tellsOfStoredValue(err) && !taskcall.QuotesTry(err) {
		return enduser.Mark(err)
	}
	if declared, ok := errors.AsType[*wire.DeclaredError](err); ok {
		return service.UserError(declared) // it is always shown, so it goes without the text around it
	}
	return service.UserError(err)
}

func tellsOfStoredValue(err error) bool {
	return errors.Is(err, jsoncodec.ErrUndecodable) || errors.Is(err, jsoncodec.ErrNewer) || fact.Undecodable.In(err)
}

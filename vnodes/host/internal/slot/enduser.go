package slot

import (
	"github.com/ringcore/ringcore/internal/services/enduser"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// takeCaller moves the end user's name, if there is one, from the body of a command or query to tx. It returns the rest.
func takeCaller(tx *vnodes.Tx, body []byte) ([]byte, error) {
	name, inner, named := enduser.Unwrap(body)
	if named && tx.Capability(enduser.Capability) == 0 { // an older member passes on whatever a client has sent
		return nil, enduser.ErrNotSupported
	}
	(*bridge.Tx[vnodes.Record])(tx).Call().Caller = string(name) // also if empty: the commands of a batch share a Tx
	return inner, nil
}

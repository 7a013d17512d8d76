// Package envelope finds the method and the arguments of a typed call, inside whatever has been put around them. It is
// for code that shows or checks calls, and does no I/O.
package envelope

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/enduser"
	"github.com/ringcore/ringcore/internal/services/idempotency"
	"github.com/ringcore/ringcore/internal/services/jsoncall"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/taskcall"
)

// Open returns the method's name and the arguments; false if body has not the form of a typed call.
func Open(body []byte) (name, args []byte, ok bool) {
	body = enduser.Strip(body)
	_, body = taskcall.Unwrap(body)
	_, body, _ = question.Unwrap(body)
	_, body, _ = idempotency.Unwrap(body)
	body, _ = jsoncall.Unwrap(body)
	return wire.CutBytes(body)
}

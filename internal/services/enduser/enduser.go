// Package enduser decides who may name an end user in a call, and which errors that user reads.
//
// The node that has authenticated the user puts the name in the call's header. The host takes it off, and gives it to
// the Tx. Nodes accept a name from each other, and from no client. The package does no I/O.
package enduser

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Capability says that all members pass the name on to handlers, and refuse it from clients.
const Capability = "end-users"

var (
	// ErrUnvouched refuses a call that names a user whom no node has authenticated.
	ErrUnvouched = wire.Errorf(wire.BadRequest, "the call names an end user, which only a node's PublicHandler may do")
	// ErrNotSupported refuses the call of an end user while the Capability is not in use.
	ErrNotSupported = wire.Errorf(wire.NotSupported, "end users are served once all members have the capability %s: finish the upgrade", Capability)
)

type nameKey struct{}

// Vouch returns the context of a request whose user has been authenticated. A node sends a call that names a user only
// under such a context.
func Vouch(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, nameKey{}, name)
}

// Vouched returns the name that was given to Vouch; empty if there is none.
func Vouched(ctx context.Context) string {
	name, _ := ctx.Value(nameKey{}).(string)
	return name
}

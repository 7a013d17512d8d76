// Package enduser is how a command or a query carries the name of the end user who has made it:
//
//	"\x09\x00end-user" | uvarint len, name | rest: the body of a trusted caller
//
// The node that has authenticated the user adds this envelope, outside all others. The host takes it off, and gives the
// name to the Tx. Nodes accept it from each other, and from no client. It is never stored.
//
// The first bytes read as a method name that no author can have, so a node of an older release answers not_supported
// and runs nothing. The package does no I/O.
package enduser

import (
	"bytes"
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
)

const (
	// Capability says that all members pass the name on to handlers, and refuse it from clients.
	Capability = "end-users"
	// MaxName is the most bytes in a name.
	MaxName = 255

	marker = "\x09\x00end-user"
)

var (
	// ErrUnvouched refuses a call that names a user whom no node has authenticated.
	ErrUnvouched = wire.Errorf(wire.BadRequest, "the call names an end user, which only a node's PublicHandler may do")
	// ErrNotSupported refuses the call of an end user while the Capability is not in use.
	ErrNotSupported = wire.Errorf(wire.NotSupported, "end users are served once all members have the capability %s: finish the upgrade", Capability)
)

// Wrap adds name to body. It refuses the empty name, which would make the call a trusted one.
func Wrap(name string, body []byte) ([]byte, error) {
	if name == "" || len(name) > MaxName {
		return nil, wire.Errorf(wire.BadRequest, "the end user's name has %d bytes, and must have 1 to %d: name users by an id", len(name), MaxName)
	}
	b := append(make([]byte, 0, len(marker)+2+len(name)+len(body)), marker...)
	return append(wire.AppendString(b, name), body...), nil
}

// Unwrap undoes Wrap. If body names nobody, it returns body and false.
func Unwrap(body []byte) (name, inner []byte, ok bool) {
	rest, marked := bytes.CutPrefix(body, []byte(marker))
	if !marked {
		return nil, body, false
	}
	name, inner, ok = wire.CutBytes(rest)
	if !ok || len(name) == 0 {
		return nil, body, false
	}
	return name, inner, true
}

// Named reports whether body names an end user.
func Named(body []byte) bool {
	_, _, ok := Unwrap(body)
	return ok
}

// Strip returns body without the end user's name, for code that only asks which method is called.
func Strip(body []byte) []byte {
	_, inner, _ := Unwrap(body)
	return inner
}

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

package node

import (
	"context"
	"net/http"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/httpguard"
	"github.com/ringcore/ringcore/internal/services/enduser"
	"github.com/ringcore/ringcore/internal/services/header"
)

// httpAPI is what admin.Handler returns.
type httpAPI interface {
	http.Handler
	Guard() *httpguard.Guard
	ForEndUsers(g admin.Gateway, authenticate func(*http.Request) (string, error), origins []string) http.Handler
	ForOperators(prefix string, authenticate func(*http.Request) (user, role string, err error)) http.Handler
}

// AdminHandler implements ringcore.Node.AdminHandler.
func (n *Node) AdminHandler(prefix string, authenticate func(*http.Request) (user, role string, err error)) http.Handler {
	return n.listeners.api().ForOperators(prefix, authenticate)
}

// PublicHandler implements ringcore.Node.PublicHandler.
func (n *Node) PublicHandler(authenticate func(*http.Request) (string, error)) http.Handler {
	if authenticate == nil {
		panic(`ringcore: PublicHandler(nil): pass a function that names the caller; to admit everybody, let it return "guest"`)
	}
	return n.listeners.api().ForEndUsers(n.gateway.Public(n.HTTPGuard()), authenticate, n.cfg.HTTPOrigins)
}

// HTTPGuard returns the limits of the node's HTTP clients, for a program's own server.
func (n *Node) HTTPGuard() *httpguard.Guard { return n.listeners.api().Guard() }

// checkEndUser refuses a call of this process that names an end user, unless that user has been authenticated and all
// members know what the name means.
func (n *Node) checkEndUser(ctx context.Context, body []byte) error {
	h, _ := header.Parse(body, header.EndUser)
	switch {
	case !h.Has(header.EndUser):
		return nil
	case string(h.User) != enduser.Vouched(ctx):
		return enduser.ErrUnvouched
	case n.Capability(enduser.Capability) == 0:
		return enduser.ErrNotSupported
	}
	return nil
}

// servingCall is like servingTo, but also checks the call's end user.
func (n *Node) servingCall(ctx context.Context, service string, body []byte) (*core, error) {
	c, err := n.servingTo(service)
	if err != nil {
		return nil, err
	}
	return c, n.checkEndUser(ctx, body)
}

// ofEndUser reports whether r is a call that names an end user.
func ofEndUser(r *dataplane.Request) bool {
	call, err := wire.ParseCall(r.Body)
	return err == nil && header.NamesUser(call.Body)
}

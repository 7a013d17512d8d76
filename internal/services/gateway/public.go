package gateway

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/httpguard"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/services/enduser"
	"github.com/ringcore/ringcore/internal/services/header"
)

// Public returns the Gateway for end users. It knows only the public methods of g, and the services that have some. It
// makes each call in the name that the context has from enduser.Vouch, and fails without one. guard logs the errors
// that end users must not read.
func (g *Gateway) Public(guard *httpguard.Guard) admin.Gateway {
	public := &Gateway{node: asEndUser{g.node}, budget: g.budget, services: make(map[string]*service), public: true}
	for name, all := range g.services {
		s := &service{api: admin.ServiceAPI{Name: name}}
		for i := range all.endpoints {
			if all.endpoints[i].Public {
				s.endpoints = append(s.endpoints, all.endpoints[i])
				s.api.Methods = append(s.api.Methods, all.api.Methods[i])
			}
		}
		if len(s.endpoints) > 0 {
			public.services[name] = s
		}
	}
	return concealing{public, guard}
}

// concealing is a Gateway whose errors tell an end user only what a handler has returned, or what is wrong with the request.
type concealing struct {
	*Gateway
	guard *httpguard.Guard
}

func (g concealing) Call(ctx context.Context, c *admin.MethodCall) ([]byte, error) {
	reply, err := g.Gateway.Call(ctx, c)
	return reply, g.conceal(ctx, c, err)
}

func (g concealing) Follow(ctx context.Context, c *admin.MethodCall) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for reply, err := range g.Gateway.Follow(ctx, c) {
			if !yield(reply, g.conceal(ctx, c, err)) {
				return
			}
		}
	}
}

func (g concealing) conceal(ctx context.Context, c *admin.MethodCall, err error) error {
	if err == nil {
		return nil
	}
	if memory.Refused(err) {
		g.guard.Reached(httpguard.Memory, "user", enduser.Vouched(ctx))
		return memory.Refusal()
	}
	shown := problem.From(err).Status < http.StatusInternalServerError // the gateway has refused the arguments
	if failed, ok := errors.AsType[callError](err); ok {
		shown, err = enduser.Unmark(failed.error, g.node.Capability(enduser.Capability))
	}
	switch {
	case shown:
		return err
	case errors.Is(ctx.Err(), context.Canceled): // the user has gone, which is not worth a line in the log
		return ctx.Err()
	}
	return g.guard.Conceal(err, "user", enduser.Vouched(ctx), "service", c.Service, "method", c.Method.Name, "key", fmt.Sprintf("%.200s", c.Key))
}

// callError is an error of the Node, as opposed to one of the gateway.
type callError struct{ error }

func (e callError) Unwrap() error { return e.error }

func called(reply []byte, err error) ([]byte, error) {
	if err != nil {
		return nil, callError{err}
	}
	return reply, nil
}

// asEndUser adds the end user's name to each call. It does not embed its Node, so that no method can pass without.
type asEndUser struct{ node Node }

func (a asEndUser) Command(ctx context.Context, service string, call wire.Call) (_ []byte, err error) {
	call.Body, err = header.WithUser(enduser.Vouched(ctx), call.Body)
	if err != nil {
		return nil, err
	}
	return called(a.node.Command(ctx, service, call))
}

func (a asEndUser) Query(ctx context.Context, service string, call wire.Call) (_ []byte, err error) {
	call.Body, err = header.WithUser(enduser.Vouched(ctx), call.Body)
	if err != nil {
		return nil, err
	}
	return called(a.node.Query(ctx, service, call))
}

// FollowReadOnly shares runs only among the subscribers of one user, since the host tells queries apart by their bodies.
func (a asEndUser) FollowReadOnly(ctx context.Context, service string, call wire.Call) iter.Seq2[[]byte, error] {
	body, err := header.WithUser(enduser.Vouched(ctx), call.Body)
	if err != nil {
		return func(yield func([]byte, error) bool) { yield(nil, err) }
	}
	call.Body = body
	return func(yield func([]byte, error) bool) {
		for reply, err := range a.node.FollowReadOnly(ctx, service, call) {
			if !yield(called(reply, err)) {
				return
			}
		}
	}
}

func (asEndUser) Cover(context.Context, string, []byte, dataplane.CoverOptions, func(dataplane.CoverItem) error) (dataplane.CoverResult, error) {
	return dataplane.CoverResult{}, wire.Errorf(wire.Refused, "end users cannot run coverage queries")
}

func (a asEndUser) Capability(name string) int { return a.node.Capability(name) }

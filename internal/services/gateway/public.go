package gateway

import (
	"context"
	"iter"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/enduser"
)

// Public returns the Gateway for end users. It knows only the public methods of g, and the services that have some. It
// makes each call in the name that the context has from enduser.Vouch, and fails without one.
func (g *Gateway) Public() *Gateway {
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
	return public
}

// asEndUser adds the end user's name to each call. It does not embed its Node, so that no method can pass without.
type asEndUser struct{ node Node }

func (a asEndUser) Command(ctx context.Context, service string, call wire.Call) (_ []byte, err error) {
	call.Body, err = enduser.Wrap(enduser.Vouched(ctx), call.Body)
	if err != nil {
		return nil, err
	}
	return a.node.Command(ctx, service, call)
}

func (a asEndUser) Query(ctx context.Context, service string, call wire.Call) (_ []byte, err error) {
	call.Body, err = enduser.Wrap(enduser.Vouched(ctx), call.Body)
	if err != nil {
		return nil, err
	}
	return a.node.Query(ctx, service, call)
}

// FollowReadOnly shares runs only among the subscribers of one user, since the host tells queries apart by their bodies.
func (a asEndUser) FollowReadOnly(ctx context.Context, service string, call wire.Call) iter.Seq2[[]byte, error] {
	body, err := enduser.Wrap(enduser.Vouched(ctx), call.Body)
	if err != nil {
		return func(yield func([]byte, error) bool) { yield(nil, err) }
	}
	call.Body = body
	return a.node.FollowReadOnly(ctx, service, call)
}

func (asEndUser) Cover(context.Context, string, []byte, dataplane.CoverOptions, func(dataplane.CoverItem) error) (dataplane.CoverResult, error) {
	return dataplane.CoverResult{}, wire.Errorf(wire.Refused, "end users cannot run coverage queries")
}

func (a asEndUser) Capability(name string) int { return a.node.Capability(name) }

package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/admin/problem"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/stream"
	"github.com/ringcore/ringcore/vnodes"
)

// Node runs the calls.
type Node interface {
	Command(ctx context.Context, service string, call wire.Call) ([]byte, error)
	Query(ctx context.Context, service string, call wire.Call) ([]byte, error)
	FollowReadOnly(ctx context.Context, service string, call wire.Call) iter.Seq2[[]byte, error]
	Cover(ctx context.Context, service string, body []byte, o dataplane.CoverOptions, emit func(dataplane.CoverItem) error) (dataplane.CoverResult, error)
	Capability(name string) int
}

// Gateway serves the methods of a node's services.
type Gateway struct {
	node     Node
	budget   *memory.Budget
	services map[string]*service
	public   bool // it is the result of Public
}

var _ admin.Gateway = (*Gateway)(nil)

type service struct {
	api       admin.ServiceAPI
	endpoints []vnodes.Endpoint // in the order of api.Methods
}

// New asks a vnode of each service for its endpoints. The replies of coverage queries are charged to budget.
func New(n Node, services []vnodes.Service, budget *memory.Budget) (*Gateway, error) {
	g := &Gateway{node: n, budget: budget, services: make(map[string]*service)}
	for _, s := range services {
		svc := &service{api: admin.ServiceAPI{Name: s.Name, Methods: []admin.MethodView{}}}
		g.services[s.Name] = svc
		if s.New == nil {
			continue // the host refuses it
		}
		if d, ok := s.New(0).(vnodes.Describer); ok {
			for _, e := range d.Endpoints() {
				if err := svc.add(e); err != nil {
					return nil, fmt.Errorf("service %s: endpoint %q: %w", s.Name, e.Name, err)
				}
			}
		}
	}
	return g, nil
}

func (s *service) add(e vnodes.Endpoint) error {
	kinds := []vnodes.EndpointKind{vnodes.CommandEndpoint, vnodes.QueryEndpoint, vnodes.CoverEndpoint, vnodes.AggregateEndpoint}
	switch {
	case !slices.Contains(kinds, e.Kind):
		return fmt.Errorf("its Kind is %q, and must be one of %q", e.Kind, kinds)
	case (e.Kind == vnodes.AggregateEndpoint) != (e.Aggregate != nil):
		return fmt.Errorf("its Kind is %q: Aggregate must be set for an aggregate, and only then", e.Kind)
	case e.Public && e.Internal:
		return errors.New("it is both Public and Internal: choose one")
	case e.Public && (e.Kind == vnodes.CoverEndpoint || e.Kind == vnodes.AggregateEndpoint):
		return fmt.Errorf("its Kind is %q, which reads all keys and cannot be Public", e.Kind)
	case s.endpoint(string(e.Kind), e.Name) != nil:
		return nil // the first hides it, as in typed.Methods
	}
	e.Args = cmp.Or(e.Args, rawType)
	e.Reply = cmp.Or(e.Reply, rawType)
	if h, method := header.Parse(e.JSONBody, header.JSON); h.Has(header.JSON) && !bytes.Equal(method, e.Call.Body) {
		e.JSONBody = nil // a vnode has changed the Call of a typed method, and expects its own
	}
	s.endpoints = append(s.endpoints, e)
	s.api.Methods = append(s.api.Methods, admin.MethodView{
		Name: e.Name, Kind: string(e.Kind), Internal: e.Internal, Public: e.Public,
		Args: newSchemas().of(e.Args, true).example(), Reply: newSchemas().reply(&e).example(),
		Stream: isStream(&e),
	})
	return nil
}

func (s *service) endpoint(kind, name string) *vnodes.Endpoint {
	for i := range s.endpoints {
		if e := &s.endpoints[i]; e.Name == name && string(e.Kind) == kind {
			return e
		}
	}
	return nil
}

// Meter has r count the commands and queries of each method.
func (g *Gateway) Meter(r *dataplane.Router) {
	for name, s := range g.services {
		var methods []dataplane.Method
		for i := range s.endpoints {
			if e := &s.endpoints[i]; s.api.Methods[i].Keyed() {
				methods = append(methods, dataplane.Method{Name: e.Name, Query: e.Kind == vnodes.QueryEndpoint, Prefix: e.Call.Body})
			}
		}
		slices.SortStableFunc(methods, func(a, b dataplane.Method) int { return len(b.Prefix) - len(a.Prefix) }) // the longest match counts
		r.CountMethods(name, methods)
	}
}

// Describe implements admin.Gateway.
func (g *Gateway) Describe(name string) (*admin.ServiceAPI, error) {
	s, err := g.service(name)
	if err != nil {
		return nil, err
	}
	return &s.api, nil
}

func (g *Gateway) service(name string) (*service, error) {
	if s := g.services[name]; s != nil {
		return s, nil
	}
	if g.public {
		return nil, &problem.Refusal{Code: problem.UnknownService, Detail: fmt.Sprintf("there is no service %.100q with methods that are declared Public", name)}
	}
	detail := fmt.Sprintf("this node has no service %.100q with methods", name)
	if len(g.services) > 0 {
		detail += ": it has " + strings.Join(slices.Sorted(maps.Keys(g.services)), ", ")
	} else {
		detail += ": call a node of the program that has it, or make one with ringcore new"
	}
	return nil, &problem.Refusal{Code: problem.UnknownService, Detail: detail}
}

// takesNothing reports whether a method has no arguments.
func takesNothing(e *vnodes.Endpoint) bool {
	return e.Args.Kind() == reflect.Struct && e.Args.NumField() == 0
}

// isStream reports whether a method is a typed.Stream.
func isStream(e *vnodes.Endpoint) bool { return e.Args == reflect.TypeFor[stream.Position]() }

package typed

import (
	"context"
	"fmt"
	"reflect"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/vnodes"
)

// NewError declares an error of a service, with a code such as "lot_closed" and an HTTP status from 400 to 599. The
// code has 1 to 64 characters from a-z, 0-9 and '_', and begins with a letter. NewError panics if the code or the
// status is invalid.
//
//	var ErrClosed = typed.NewError("lot_closed", 409)
//
// A handler returns the error as it is, or wraps it with %w to add detail. Go callers test for it with errors.Is, which
// works across the network; the error also matches ringcore.ErrService. HTTP callers get the status, and a JSON problem
// document with the code and the error's text.
func NewError(code string, status int) error {
	err := &wire.DeclaredError{Code: code, Status: status}
	if !err.Valid() {
		panic(fmt.Sprintf("typed.NewError(%q, %d): the code must be 1 to 64 of a-z, 0-9 and _, a letter first, and the status 400 to 599", code, status))
	}
	return err
}

// Endpoints implements vnodes.Describer, by which nodes serve the methods over HTTP.
func (m Methods) Endpoints() []vnodes.Endpoint {
	var all []vnodes.Endpoint
	for i := range m {
		if m[i].endpoint != nil && m[i].alarm == nil {
			all = append(all, m[i].endpoint())
			all = append(all, m[i].formerEndpoints()...)
		}
	}
	return all
}

func newEndpoint[A, R any](kind vnodes.EndpointKind, name string, c Codec, o Options) vnodes.Endpoint {
	return endpointFor(reflect.TypeFor[A](), reflect.TypeFor[R](), kind, name, c, o)
}

func endpointFor(args, reply reflect.Type, kind vnodes.EndpointKind, name string, c Codec, o Options) vnodes.Endpoint {
	e := vnodes.Endpoint{
		Name: name, Kind: kind, Args: args, Reply: reply,
		Call: o.call("", wire.AppendBytes(nil, []byte(name))),
	}
	e.JSONBody = header.Header{Marks: header.JSON}.Wrap(e.Call.Body)
	if _, plain := or(c).(JSON); !plain {
		e.Encode = c.Marshal
		e.Decode = c.Unmarshal
	}
	return e
}

func (c *untypedCommand) endpoint(args, reply reflect.Type) vnodes.Endpoint {
	e := endpointFor(args, reply, vnodes.CommandEndpoint, c.Name, c.Codec, c.Options)
	e.Internal = c.Internal
	e.Public = c.Public
	e.Once = header.WithOnce
	if c.Blind {
		e.Call.Flags |= ringcore.Blind
	}
	return e
}

func (q *untypedQuery) endpoint(args, reply reflect.Type) vnodes.Endpoint {
	e := endpointFor(args, reply, vnodes.QueryEndpoint, q.Name, q.Codec, q.Options)
	e.Public = q.Public
	return e
}

func (c Cover[A, T]) endpoint() vnodes.Endpoint {
	return newEndpoint[A, T](vnodes.CoverEndpoint, c.Name, c.Codec, Options{Quorum: c.Quorum})
}

func (g Aggregate[A, R]) endpoint() vnodes.Endpoint {
	e := newEndpoint[A, R](vnodes.AggregateEndpoint, g.Name, g.Codec, Options{})
	e.Aggregate = func(ctx context.Context, cover vnodes.CoverFunc, args any) (any, error) {
		a, _ := args.(A) // a nil interface is the zero A
		return g.Do(ctx, coverCaller{cover: cover}, a)
	}
	return e
}

// coverCaller is a Caller for coverage queries only.
type coverCaller struct {
	Caller
	cover vnodes.CoverFunc
}

func (c coverCaller) Cover(ctx context.Context, _ string, body []byte, o ringcore.CoverOptions, emit func(ringcore.CoverItem) error) (ringcore.CoverResult, error) {
	err := c.cover(ctx, body, o.R, func(it ringcore.Item) error { return emit(ringcore.CoverItem{Item: it}) })
	return ringcore.CoverResult{Complete: err == nil}, err
}

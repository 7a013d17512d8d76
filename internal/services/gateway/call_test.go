package gateway

import (
	"context"
	"errors"
	"iter"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
)

// echoNode answers every call with one empty reply or item.
type echoNode struct{ Node }

func (echoNode) Command(context.Context, string, wire.Call) ([]byte, error) { return nil, nil }

func (echoNode) FollowReadOnly(context.Context, string, wire.Call) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) { yield(nil, nil) }
}

func (echoNode) Cover(_ context.Context, _ string, _ []byte, _ dataplane.CoverOptions, emit func(dataplane.CoverItem) error) (dataplane.CoverResult, error) {
	return dataplane.CoverResult{Complete: true}, emit(dataplane.CoverItem{})
}

// Subscribers and the readers of a coverage query run a service's code where nothing else recovers.
func TestPanicOfServiceIsAnError(t *testing.T) {
	badDecode := func([]byte, any) error { panic("boom") }
	badReduce := func(ctx context.Context, cover vnodes.CoverFunc, _ any) (any, error) {
		return nil, cover(ctx, nil, wire.QuorumDefault, func(vnodes.Item) error { panic("boom") })
	}
	for name, e := range map[string]vnodes.Endpoint{
		"followed arguments": {Kind: vnodes.QueryEndpoint, Encode: func(any) ([]byte, error) { panic("boom") }},
		"followed reply":     {Kind: vnodes.QueryEndpoint, Decode: badDecode},
		"reply of a command": {Kind: vnodes.CommandEndpoint, Decode: badDecode},
		"item":               {Kind: vnodes.CoverEndpoint, Decode: badDecode},
		"reduction":          {Kind: vnodes.AggregateEndpoint, Aggregate: badReduce},
	} {
		s := new(service)
		if err := s.add(e); err != nil {
			t.Fatal(err)
		}
		g := &Gateway{node: echoNode{}, services: map[string]*service{"s": s}}
		c := &admin.MethodCall{Service: "s", Method: &s.api.Methods[0]}
		var err error
		if e.Kind == vnodes.QueryEndpoint {
			for _, failure := range g.Follow(t.Context(), c) {
				err = failure
			}
		} else {
			_, err = g.Call(t.Context(), c)
		}
		want := wire.Internal
		if e.Kind == vnodes.CommandEndpoint {
			want = wire.Maybe // its writes are there
		}
		if got, ok := errors.AsType[*wire.Error](err); !ok || got.Code != want || !strings.Contains(got.Message, "boom") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

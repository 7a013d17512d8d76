package gateway

import (
	"context"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/platform/document"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/vnodes"
)

const slowDecoding = 1200 * time.Millisecond

// decodingNode needs memory and time for the arguments of a command, as a typed service does.
type decodingNode struct {
	Node
	weight int
}

func (n decodingNode) Command(ctx context.Context, _ string, _ wire.Call) ([]byte, error) {
	time.Sleep(50 * time.Millisecond) // on its way
	reserved, err := memory.Reserve(ctx, n.weight, time.Second)
	if err != nil {
		return nil, err
	}
	defer reserved.Release()
	time.Sleep(slowDecoding)
	return nil, nil
}

// leaveRoomFor takes all but n bytes of the memory for decoded values, as calls under way would.
func leaveRoomFor(t *testing.T, n int) {
	all, err := memory.ReserveUpTo(t.Context(), 1<<30, 0)
	if err != nil {
		t.Fatal(err)
	}
	memory.Reserved(n).Release()
	t.Cleanup((all - memory.Reserved(n)).Release)
	var others memory.Admission
	if err := others.Enter(t.Context(), int(all)-n, 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(others.Leave)
}

func TestOverloadRefusesLargeCallsBeforeTheirWork(t *testing.T) {
	testenv.Long(t)
	bubble.Run(t, func(t *testing.T) {
		var begun, served atomic.Int64
		encode := func(any) ([]byte, error) {
			begun.Add(1)
			time.Sleep(slowDecoding)
			return nil, nil
		}
		e := vnodes.Endpoint{Kind: vnodes.CommandEndpoint, Args: reflect.TypeFor[string](), Encode: encode}
		s := new(service)
		if err := s.add(e); err != nil {
			t.Fatal(err)
		}
		args := []byte(`"` + strings.Repeat("x", 2*memory.Allowance) + `"`)
		weight := document.ShapeOf(e.Args).Survey(args).Weight
		leaveRoomFor(t, weight)
		g := &Gateway{node: decodingNode{weight: weight}, services: map[string]*service{"s": s}}

		const capacity = 20
		end := time.Now().Add(capacity * 2 * slowDecoding)
		var callers sync.WaitGroup
		for range 8 {
			callers.Go(func() {
				for time.Now().Before(end) {
					if _, err := g.Call(t.Context(), &admin.MethodCall{Service: "s", Method: &s.api.Methods[0], Args: args}); err == nil {
						served.Add(1)
					}
				}
			})
		}
		callers.Wait()
		if served.Load() != begun.Load() || served.Load() < capacity*9/10 {
			t.Errorf("%d calls were begun and %d served, with time for %d", begun.Load(), served.Load(), capacity)
		}
	})
}

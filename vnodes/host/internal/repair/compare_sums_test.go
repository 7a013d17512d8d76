package repair_test

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hosttest"
)

// countingDialer counts streams. With older, their other ends do not know sums.
type countingDialer struct {
	env.Dialer
	streams *atomic.Int64
	older   bool
}

func (d countingDialer) Dial(ctx context.Context, node ring.NodeID) (env.Stream, error) {
	d.streams.Add(1)
	st, err := d.Dialer.Dial(ctx, node)
	if err == nil && d.older {
		st = withoutSums{st}
	}
	return st, err
}

type withoutSums struct{ env.Stream }

func (s withoutSums) WriteFrame(h *wire.Header, body []byte) error {
	return s.Stream.WriteFrame(h, bytes.Replace(body, []byte(`"sums"`), []byte(`"what"`), 1))
}

func TestEqualServicesShareOneStream(t *testing.T) {
	const services = 5
	for older, want := range map[bool]int64{false: 1, true: 1 + services} {
		hosttest.Subtest(t, fmt.Sprint("older=", older), func(t *testing.T) {
			var streams atomic.Int64
			w := hosttest.NewWorld(t, 2, 2, quickCompares, func(n *hosttest.Node) {
				n.Services = []vnodes.Service{hosttest.Service("kv", 0)}
				for i := 1; i < services; i++ {
					n.Services = append(n.Services, hosttest.Service(fmt.Sprint("s", i), 0))
				}
				n.TunedBy(func(c *env.Config) { c.Dialer = countingDialer{c.Dialer, &streams, older} })
			})
			time.Sleep(2 * time.Second) // the nodes have asked each other for hints
			seed(w.Node(2), compareP, old("a", 1, "v"))
			if whole, moved := compareAt(w.Node(1), compareP); !whole || moved.Received != 1 {
				t.Errorf("with one record missing: whole %t, %+v", whole, moved)
			}
			streams.Store(0)
			if whole, _ := compareAt(w.Node(1), compareP); !whole || streams.Load() != want {
				t.Errorf("with equal replicas: whole %t after %d streams, want %d", whole, streams.Load(), want)
			}
			for i := 1; i <= 2; i++ {
				restore := w.Node(i).Host.Load().Repairer.PretendCatchUp()
				if whole, err := w.Node(1).Host.Load().Repairer.CompareOnce(compareP); whole || err == nil {
					t.Errorf("while node %d cannot compare: whole %t, error %v", i, whole, err)
				}
				restore()
			}
		})
	}
}

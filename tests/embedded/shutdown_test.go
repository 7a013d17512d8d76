package embedded

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/kv/feed"
)

// shutDownDuring shuts n down while a request of the program's server runs handle. The request must be answered.
// It returns how long the shutdown took, and the result of handle.
func (s *shop) shutDownDuring(n *node.Node, handle func(context.Context) error) (time.Duration, error) {
	handled := make(chan error, 1)
	srv := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { handled <- handle(r.Context()) })}
	ln := make(pipeListener)
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { srv.Serve(ln) })
	visitor, accepted := net.Pipe()
	ln <- accepted
	running.Go(func() {
		defer visitor.Close()
		io.WriteString(visitor, "GET / HTTP/1.1\r\nHost: shop\r\n\r\n")
		if _, err := http.ReadResponse(bufio.NewReader(visitor), nil); err != nil {
			s.t.Errorf("the request was cut off: %v", err)
		}
	})
	time.Sleep(100 * time.Millisecond)
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	began := time.Now()
	if err := n.Shutdown(ctx, []*http.Server{srv}); err != nil {
		s.t.Error(err)
	}
	return time.Since(began), <-handled
}

func TestShutdownAnswersARequestThatNeedsTasks(t *testing.T) {
	for name, tt := range map[string]struct {
		nodes, tasks int
		each, delay  time.Duration
	}{
		"alone":            {1, 2, 300 * time.Millisecond, 0},
		"in a cluster":     {3, 2, 300 * time.Millisecond, 0},
		"during the delay": {1, 5, time.Second, 5 * time.Second},
		"a long task":      {1, 1, 10 * time.Second, 0},
	} {
		t.Run(name, func(t *testing.T) {
			simulateShop(t, tt.nodes, func(t *testing.T, s *shop) {
				s.inTask = func(context.Context) { time.Sleep(tt.each) }
				n := s.Restart(s.Node(0), func(spec *testcluster.Spec) { spec.ShutdownDelay = tt.delay })
				s.Must(parcel.Start(t.Context(), n, "p", tt.tasks-1))
				took, err := s.shutDownDuring(n, func(ctx context.Context) error {
					_, err := parcel.Result(ctx, n, "p")
					return err
				})
				if err != nil || took > time.Duration(tt.tasks)*tt.each+3*time.Second {
					t.Errorf("after %s: %v", took, err)
				}
			})
		})
	}
}

func TestShutdownEndsWaitingCallers(t *testing.T) {
	waits := map[string]func(context.Context, *node.Node) error{
		"Result": func(ctx context.Context, n *node.Node) error {
			_, err := order.Result(ctx, n, "o")
			return err
		},
		"Follow": func(ctx context.Context, n *node.Node) (last error) {
			for _, err := range stock.Follow(ctx, n, "k", 0) {
				last = err
			}
			return last
		},
		"Watch": func(ctx context.Context, n *node.Node) error {
			w, err := n.KV().Watch(ctx, "b", nil, "")
			if err == nil {
				_, err = w.Next(ctx)
			}
			if feed.Transient(err) {
				return errors.New("a watcher that retries would spin")
			}
			return err
		},
	}
	for name, tt := range map[string]struct {
		wait        string
		nodes, dead int
	}{
		"a result":                {"Result", 1, 0},
		"a query":                 {"Follow", 1, 0},
		"a watcher":               {"Watch", 1, 0},
		"in a cluster":            {"Result", 3, 0},
		"the last of its cluster": {"Follow", 3, 2},
	} {
		t.Run(name, func(t *testing.T) {
			simulateShop(t, tt.nodes, func(t *testing.T, s *shop) {
				n := s.Node(0)
				s.Must(order.Start(t.Context(), n, "o", 0))
				for _, other := range s.Others(n)[:tt.dead] {
					s.Stop(other)
				}
				time.Sleep(3 * time.Second)
				took, err := s.shutDownDuring(n, func(ctx context.Context) error { return waits[tt.wait](ctx, n) })
				if !errors.Is(err, ringcore.ErrClosed) || took > 6*time.Second {
					t.Errorf("after %s: %v", took, err)
				}
			})
		})
	}
}

func TestShutdownSaysThatItWaitsForARequest(t *testing.T) {
	simulateShop(t, 1, func(_ *testing.T, s *shop) {
		n := s.Node(0)
		_, err := s.shutDownDuring(n, func(ctx context.Context) error {
			time.Sleep(10 * time.Second)
			entries, _ := n.Admin().Logs(ctx, 0)
			var log strings.Builder
			for _, e := range entries {
				log.WriteString(e.Message + "\n")
			}
			return testcluster.Mentions(log.String(), "waiting for HTTP requests")
		})
		s.Must(err)
	})
}

func TestReadyWaitsForAMajority(t *testing.T) {
	simulateShop(t, 3, func(t *testing.T, s *shop) {
		first, second, third := s.Node(0), s.Node(1), s.Node(2)
		s.Stop(third)
		s.Stop(second)
		n := (*ringcore.Node)(s.Restart(first).Handle())
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		s.WantError(n.Ready(ctx), "majority", second.Info().Name)
		s.Restart(second)
		s.Must(n.Ready(t.Context()))
		s.Must(order.Start(t.Context(), n, "o", 0))
	})
}

func TestReadyNeedsNoOtherNodeWithOneReplica(t *testing.T) {
	testcluster.Simulate(t, 2, node.Config{Partitions: 8, Replicas: 1}, func(t *testing.T, c *testcluster.Cluster) {
		c.Stop(c.Node(1))
		c.Must((*ringcore.Node)(c.Restart(c.Node(0)).Handle()).Ready(t.Context()))
	})
}

// Of two nodes only one is a raft voter, but the data needs both.
func TestReadyWaitsForTheOtherOfTwoNodes(t *testing.T) {
	simulateShop(t, 2, func(t *testing.T, s *shop) {
		first, second := s.Node(0), s.Node(1)
		s.Stop(second)
		n := (*ringcore.Node)(s.Restart(first).Handle())
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if n.Ready(ctx) == nil {
			t.Fatalf("the node is ready, and a call returns: %v", order.Start(ctx, n, "o", 0))
		}
		s.Restart(second)
		s.Must(n.Ready(t.Context()))
		s.Must(order.Start(t.Context(), n, "o", 0))
	})
}

func TestReadyNeedsNoMajorityForALeaderlessProgram(t *testing.T) {
	set := ringcore.Service{Name: "set", New: func(ringcore.Partition) ringcore.Vnode { return testcluster.Set{} }}
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Services: []ringcore.Service{set}}, func(t *testing.T, c *testcluster.Cluster) {
		first := c.Node(0)
		for _, other := range c.Others(first) {
			c.Stop(other)
		}
		n := (*ringcore.Node)(c.Restart(first).Handle())
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		ready := n.Ready(ctx)
		_, err := n.Command(t.Context(), "set", ringcore.Call{Key: []byte("k"), Body: []byte("a"), Quorum: 1})
		if ready != nil || err != nil {
			t.Fatalf("Ready: %v; a write to one replica: %v", ready, err)
		}
	})
}

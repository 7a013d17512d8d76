package sites

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/workflow"
)

var (
	purchase = workflow.Workflow[int, int]{Service: "purchases", Name: "purchase"}
	charge   = typed.Task[int, int]{Service: "purchases", Name: "charge"}
)

// withPurchases adds a workflow that runs a task and places an order.
func withPurchases(cfg node.Config) node.Config {
	onPurchase := func(w *workflow.Run, i int) (int, error) {
		if err := workflow.Do(w, charge, i).Err(); err != nil {
			return 0, err
		}
		return workflow.Call(w, order, shopKey(i), time.Millisecond).Wait()
	}
	onCharge := func(_ context.Context, _ typed.Run, i int) (int, error) { return i, nil }
	cfg.Services = append(cfg.Services, workflow.Service("purchases", purchase.By(onPurchase), charge.By(onCharge)))
	return cfg
}

// traffic begins calls at a fixed rate, however long they take. They have the default timeout, and none may fail.
type traffic struct {
	t          *testing.T
	every      time.Duration
	stop       func() // waits for the calls under way
	iterations int    // so far; each is a transaction, and an order or a purchase
}

func (x *traffic) start(nodes ...*node.Node) {
	ctx, cancel := context.WithCancel(context.Background())
	var calls sync.WaitGroup
	x.stop = func() { cancel(); calls.Wait() }
	x.t.Cleanup(x.stop)
	calls.Go(func() {
		for ; system.Sleep(ctx, x.every) && !x.t.Failed(); x.iterations++ {
			n, i := nodes[x.iterations%len(nodes)], x.iterations
			calls.Go(func() { x.call("transaction", n, i, writePair) })
			calls.Go(func() { x.call("order", n, i, orderOrPurchase) })
		}
	})
}

func (x *traffic) call(what string, n *node.Node, i int, do func(context.Context, *node.Node, int) error) {
	began := time.Now()
	if err := do(context.Background(), n, i); err != nil && !x.t.Failed() {
		x.t.Errorf("%s %d at %s, from %s for %v: %v", what, i, n.Name(), began.Format("04:05.000"), time.Since(began), err)
	}
}

func writePair(ctx context.Context, n *node.Node, i int) error {
	return n.KV().Transact(ctx, func(tx *kv.Tx) error {
		for _, key := range []string{fmt.Sprint("+", i), fmt.Sprint("-", i)} {
			tx.Put("bank", []byte(key), fmt.Append(nil, number(tx, key)+1))
		}
		return nil
	})
}

func orderOrPurchase(ctx context.Context, n *node.Node, i int) error {
	if i%5 == 0 {
		return purchase.Start(ctx, n, fmt.Sprint(i), i)
	}
	_, err := order.Do(ctx, n, shopKey(i), time.Millisecond)
	return err
}

// wantWhole fails unless s has only whole transactions, and all its messages run once. It waits for so many orders, and
// returns how many transactions and orders there are.
func wantWhole(s *site, leastOrders int) (transactions, orders int) {
	s.t.Helper()
	halves := make(map[string]int)
	_, err := s.Node(0).KV().Keys(s.t.Context(), "bank", kv.Options{}, func(e *kv.Entry) error { halves[string(e.Key[1:])]++; return nil })
	s.Must(err)
	for i, n := range halves {
		if n != 2 {
			s.t.Fatalf("transaction %s is torn", i)
		}
	}
	testcluster.Eventually(s.t, "each timer, message and workflow has run once", func() error {
		byShop := make(map[string]int)
		err := checkShops(s.t.Context(), s.Node(0), byShop)
		orders = 0
		for _, n := range byShop {
			orders += n
		}
		if orders < leastOrders {
			return fmt.Errorf("%d orders of %d: %v", orders, leastOrders, err)
		}
		return err
	})
	return len(halves), orders
}

// check stops the traffic, and fails unless s has the effect of each call once.
func (x *traffic) check(s *site) {
	x.t.Helper()
	x.stop()
	if x.t.Failed() {
		return
	}
	if transactions, orders := wantWhole(s, x.iterations); transactions != x.iterations || orders != x.iterations {
		x.t.Errorf("%d transactions and %d orders, want %d of each", transactions, orders, x.iterations)
	}
}

// holdLog is a node's log handler that notes its holds.
type holdLog struct {
	mu    sync.Mutex
	ends  []time.Time
	spans []time.Duration
}

func (h *holdLog) Enabled(context.Context, slog.Level) bool { return true }
func (h *holdLog) WithAttrs([]slog.Attr) slog.Handler       { return h }
func (h *holdLog) WithGroup(string) slog.Handler            { return h }

func (h *holdLog) Handle(_ context.Context, r slog.Record) error {
	if r.Message != "hold for a cut ended" {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for a := range r.Attrs {
		h.ends = append(h.ends, r.Time)
		h.spans = append(h.spans, a.Value.Duration())
	}
	return nil
}

// share is the part of the time that was held, from the first end of a hold after since to the last; 1 without two ends.
func (h *holdLog) share(since time.Time) float64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	var held, all time.Duration
	for i := 1; i < len(h.ends); i++ {
		if h.ends[i-1].After(since) {
			held += h.spans[i]
			all += h.ends[i].Sub(h.ends[i-1])
		}
	}
	if all == 0 {
		return 1
	}
	return held.Seconds() / all.Seconds()
}

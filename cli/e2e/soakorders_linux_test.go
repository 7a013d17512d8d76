package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/lots"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// ordersFaults are what TestSoakOrders takes the cluster through.
var ordersFaults = []struct {
	name   string
	strike func(*lotsCluster)
}{
	{"kill -9 of a node", func(c *lotsCluster) { c.crash(c.nodes[1]) }},
	{"a join", (*lotsCluster).add},
	{"a rolling upgrade that adds a step", (*lotsCluster).addGifts},
	{"kill -9 of all nodes", func(c *lotsCluster) { c.crash(c.nodes...) }},
}

func (c *lotsCluster) addGifts() {
	for _, p := range c.nodes {
		p.stop()
		p.env = append(p.env, lots.GiftsEnv+"=1")
		p.restart()
		settle(c.t, c.nodes...)
	}
}

const shopItems = 1000

func orderOf(i int) lots.Order {
	return lots.Order{Item: strconv.Itoa(i % shopItems), Count: 1 + i%3, Cents: 1 + i, Undeliverable: i%13 == 0}
}

func isApproved(i int) bool { return i%11 != 0 }

// approvedLast reports whether order i waits through all later faults.
func approvedLast(i int) bool { return i%7 == 0 }

// TestSoakOrders is make soak NAME=orders. Each fault strikes while orders are at all of their steps.
func TestSoakOrders(t *testing.T) {
	testenv.Soak(t, "orders")
	share := testenv.Count(t, 100_000) / len(ordersFaults)
	b := &paymentProvider{seen: make(map[string]bool), paid: make(map[string]int)}
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	t.Setenv(lots.BankEnv, server.URL)
	c := startLots(t)
	for round, f := range ordersFaults {
		var placed atomic.Int64
		var load errgroup.Group
		load.Go(func() error {
			_, err := c.each(t.Context(), share, func(ctx context.Context, cl *client.Client, i int) error {
				defer placed.Add(1)
				return placeOrder(ctx, typed.Client(cl), round*share+i)
			})
			return err
		})
		until(t, "orders are under way", func() error {
			if n := placed.Load(); n < int64(share/10) {
				return fmt.Errorf("%d are placed", n)
			}
			return nil
		})
		before := placed.Load()
		f.strike(c)
		settle(t, c.nodes...)
		say("%s: %d orders were placed meanwhile", f.name, placed.Load()-before)
		c.must(load.Wait())
	}
	orders := share * len(ordersFaults)
	c.all(orders, func(ctx context.Context, on typed.Caller, i int) error {
		if !approvedLast(i) {
			return nil
		}
		return approveOrder(ctx, on, i)
	})
	c.wantConserved(orders, b)
}

// placeOrder starts order i. Most are approved at once and awaited, which paces the load.
func placeOrder(ctx context.Context, on typed.Caller, i int) error {
	err := persist(ctx, func(ctx context.Context) error { return lots.Checkout.Start(ctx, on, strconv.Itoa(i), orderOf(i)) })
	if err != nil || approvedLast(i) {
		return err
	}
	if err := approveOrder(ctx, on, i); err != nil {
		return err
	}
	_, err = receiptOf(ctx, on, i)
	return err
}

func approveOrder(ctx context.Context, on typed.Caller, i int) error {
	return persist(ctx, func(ctx context.Context) error {
		_, err := lots.Approve.Command().Once("approval").Do(ctx, on, strconv.Itoa(i), isApproved(i))
		return err
	})
}

// receiptOf waits until order i has ended as it should. The receipt of a rejected one is empty.
func receiptOf(ctx context.Context, on typed.Caller, i int) (lots.Receipt, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var want error
	if !isApproved(i) || orderOf(i).Undeliverable {
		want = lots.ErrRejected
	}
	receipt, err := lots.Checkout.Result(ctx, on, strconv.Itoa(i))
	if !errors.Is(err, want) {
		status, _ := lots.Checkout.Status().Do(context.WithoutCancel(ctx), on, strconv.Itoa(i), lots.None{})
		return receipt, fmt.Errorf("order %d has ended with %v, want %v: %+v", i, err, want, status)
	}
	return receipt, nil
}

// wantConserved compares the receipts with the stock, the wallets and the provider's books.
func (c *lotsCluster) wantConserved(orders int, b *paymentProvider) {
	var sold, earned [shopItems]atomic.Int64
	var gifts, completed atomic.Int64
	c.all(orders, func(ctx context.Context, on typed.Caller, i int) error {
		receipt, err := receiptOf(ctx, on, i)
		if err != nil {
			return err
		}
		due := 0
		if receipt.Count > 0 {
			due = orderOf(i).Cents
			completed.Add(1)
			gifts.Add(int64(receipt.Count - orderOf(i).Count))
		}
		sold[i%shopItems].Add(int64(receipt.Count))
		earned[i%shopItems].Add(int64(due))
		if paid := b.paidFor(strconv.Itoa(i)); paid != due {
			return fmt.Errorf("order %d has paid %d, want %d", i, paid, due)
		}
		return nil
	})
	c.all(shopItems, func(ctx context.Context, on typed.Caller, i int) error {
		left, stockErr := lots.Restock.Do(ctx, on, strconv.Itoa(i), 0)
		balance, walletErr := lots.Balance.Do(ctx, on, strconv.Itoa(i), lots.None{})
		if int64(-left) != sold[i].Load() || int64(balance) != earned[i].Load() {
			wrong := fmt.Errorf("item %d: %d are gone for %d cents, and the receipts say %d for %d", i, -left, balance, sold[i].Load(), earned[i].Load())
			return errors.Join(stockErr, walletErr, wrong)
		}
		return nil
	})
	if gifts.Load() == 0 || gifts.Load() == completed.Load() {
		c.t.Errorf("%d of %d orders have taken the new step, want some", gifts.Load(), completed.Load())
	}
	say("%d orders: %d completed, %d of them with the new step, and the others undone; %d payments were repeated; stock and money are conserved",
		orders, completed.Load(), gifts.Load(), b.repeats.Load())
}

// paymentProvider books each payment once for its ID.
type paymentProvider struct {
	repeats atomic.Int64

	mu   sync.Mutex
	seen map[string]bool
	paid map[string]int // by order
}

func (b *paymentProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	cents, err := strconv.Atoi(r.FormValue("cents"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.seen[r.FormValue("id")] {
		b.repeats.Add(1)
		return
	}
	b.seen[r.FormValue("id")] = true
	b.paid[r.FormValue("order")] += cents
}

func (b *paymentProvider) paidFor(order string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.paid[order]
}

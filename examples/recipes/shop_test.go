package main

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

// fakeShop has a bank that declines a yacht.
func fakeShop() (_ ringcore.Service, bank, warehouse *fake) {
	bank, warehouse = new(fake), new(fake)
	pay := func(ctx context.Context, run typed.Run, item string) (none, error) {
		if item == "yacht" {
			return none{}, errDeclined
		}
		return bank.do(ctx, run, item)
	}
	return shop(partner{pay, bank.undo}, partner{warehouse.do, warehouse.undo}), bank, warehouse
}

func post(t *testing.T, on typed.Caller, key, item string, want int) {
	t.Helper()
	reply := httptest.NewRecorder()
	shopHandler(on).ServeHTTP(reply, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/orders/"+key+"/"+item, nil))
	if reply.Code != want {
		t.Errorf("%s/%s: %d %s, want %d", key, item, reply.Code, reply.Body, want)
	}
}

func TestReplyComesAfterThePaymentAndBeforeTheShipping(t *testing.T) {
	service, bank, warehouse := fakeShop()
	ringcoretest.Simulate(t, 1, only(service), func(t *testing.T, c *ringcoretest.Cluster) {
		on := c.Node(0)
		bank.losesReplies.Store(true)
		warehouse.down.Store(true)
		post(t, on, "1", "lamp", http.StatusAccepted)
		post(t, on, "1", "desk", http.StatusConflict)
		bank.losesReplies.Store(false)
		c.Skip(time.Minute)
		post(t, on, "1", "lamp", http.StatusOK)
		warehouse.down.Store(false)
		for range 2 {
			post(t, on, "1", "lamp", http.StatusOK)
			post(t, on, "1", "desk", http.StatusConflict)
			post(t, on, "2", "yacht", http.StatusPaymentRequired)
			must(t, order.Start(t.Context(), on, "1", "lamp")) // without the handler
			c.Skip(afterKeep)
		}
		bank.want(t, "1/lamp")
		warehouse.want(t, "1/lamp")
	})
}

// Each step is cancelled, or dropped by an operator, both before and after the other system has done its work.
func TestStoppedOrderIsUndoneAndNeverRepeated(t *testing.T) {
	service, bank, warehouse := fakeShop()
	steps := []struct {
		name  string
		fault *atomic.Bool
		reply int
	}{
		{"uncharged", &bank.down, http.StatusAccepted},
		{"charged", &bank.losesReplies, http.StatusAccepted},
		{"unshipped", &warehouse.down, http.StatusOK},
		{"shipped", &warehouse.losesReplies, http.StatusOK},
	}
	ringcoretest.Simulate(t, 1, only(service), func(t *testing.T, c *ringcoretest.Cluster) {
		on := c.Node(0)
		var keys []string
		for _, step := range steps {
			canceled, dropped := "canceled-"+step.name, "dropped-"+step.name
			keys = append(keys, canceled, dropped)
			step.fault.Store(true)
			post(t, on, canceled, "lamp", step.reply)
			post(t, on, dropped, "lamp", step.reply)
			c.Skip(10 * time.Second)
			dropCalls(t, c, dropped)
			for range 2 { // the second cancel meets the compensation
				must(t, order.Cancel(t.Context(), on, canceled))
				c.Skip(time.Second)
			}
			step.fault.Store(false)
			c.Skip(time.Minute)
		}
		for range 2 {
			for _, key := range keys {
				post(t, on, key, "lamp", http.StatusGone)
			}
			c.Skip(afterKeep)
			bank.want(t)
			warehouse.want(t)
		}
	})
}

// dropCalls is what ringcore service drop does.
func dropCalls(t *testing.T, c *ringcoretest.Cluster, key string) {
	t.Helper()
	url := "http://" + c.Node(0).Info().HTTPAddr + "/v1/pending/shop/drop"
	reply, err := c.HTTPClient().Post(url, "application/json", strings.NewReader(`{"all":true,"key":"`+key+`"}`))
	must(t, err)
	must(t, reply.Body.Close())
	if reply.StatusCode != http.StatusOK {
		t.Fatalf("the drop gets %s", reply.Status)
	}
}

func TestKilledOrderIsNotChargedAgain(t *testing.T) {
	service, bank, warehouse := fakeShop()
	ringcoretest.Simulate(t, 1, only(service), func(t *testing.T, c *ringcoretest.Cluster) {
		bank.losesReplies.Store(true)
		post(t, c.Node(0), "1", "lamp", http.StatusAccepted)
		must(t, order.Kill(t.Context(), c.Node(0), "1"))
		bank.losesReplies.Store(false)
		for range 2 {
			post(t, c.Node(0), "1", "lamp", http.StatusInternalServerError)
			c.Skip(afterKeep)
		}
		bank.want(t, "1/lamp")
		warehouse.want(t)
	})
}

func TestOrdersSurviveACrashAtEachStep(t *testing.T) {
	service, bank, warehouse := fakeShop()
	crashAtEachStep(t, service, func(t *testing.T, _ *ringcoretest.Cluster, on typed.Caller) {
		bank.reset()
		warehouse.reset()
		must(t, order.Start(t.Context(), on, "1", "lamp"))
		_, err := order.Result(t.Context(), on, "1")
		must(t, err)
		must(t, order.Start(t.Context(), on, "2", "yacht"))
		if _, err := order.Result(t.Context(), on, "2"); !errors.Is(err, errDeclined) {
			t.Errorf("the yacht's order ends with %v", err)
		}
		post(t, on, "1", "lamp", http.StatusOK)
		post(t, on, "2", "yacht", http.StatusPaymentRequired)
		bank.want(t, "1/lamp")
		warehouse.want(t, "1/lamp")
	})
}

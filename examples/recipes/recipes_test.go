package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

var (
	errDown    = errors.New("the system is down")
	errRefused = typed.NewError("refused_there", 422)
)

func TestEachCustomerGetsOneDigestWhenTheClocksGoBack(t *testing.T) {
	var mailed calls[string]
	mail := func(_ context.Context, run typed.Run, _ string) (none, error) {
		mailed.add(run.Key)
		return none{}, nil
	}
	ringcoretest.Simulate(t, 1, only(digests(mail)), func(t *testing.T, c *ringcoretest.Cluster) {
		c.Skip(time.Date(2026, 10, 24, 12, 0, 0, 0, time.UTC).Sub(c.Now())) // Berlin has 02:30 twice in the next night
		call(t, c, subscribe, "ann", Plan{"30 2 * * *", "Europe/Berlin"})
		call(t, c, subscribe, "bob", Plan{"0 8 * * *", "Asia/Tokyo"})
		call(t, c, subscribe, "bob", Plan{"0 9 * * *", "Asia/Tokyo"})
		if _, err := subscribe.Do(t.Context(), c.Node(0), "ann", Plan{"at dawn", "UTC"}); !errors.Is(err, ringcore.ErrBadRequest) {
			t.Errorf("a bad plan gets %v", err)
		}
		c.Skip(24 * time.Hour)
		call(t, c, unsubscribe, "bob", none{})
		c.Skip(24 * time.Hour)
		mailed.want(t, "bob/2026-10-25T00:00:00Z", "ann/2026-10-25T00:30:00Z", "ann/2026-10-26T01:30:00Z")
	})
}

func TestRateLimitCoversAllNodesAndRetries(t *testing.T) {
	const runs = 20
	var tries calls[time.Time]
	send := func(_ context.Context, run typed.Run, _ string) (none, error) {
		tries.add(time.Now())
		if run.Attempt == 1 {
			return none{}, errDown
		}
		return none{}, nil
	}
	limit := new(limiter)
	ringcoretest.Simulate(t, 3, only(texts(limit, send)), func(t *testing.T, c *ringcoretest.Cluster) {
		limit.node.Store(c.Node(0))
		for i := range runs {
			must(t, notify.Start(t.Context(), c.Node(i%3), fmt.Sprint(i), "hello"))
		}
		for i := range runs {
			_, err := notify.Result(t.Context(), c.Node(0), fmt.Sprint(i))
			must(t, err)
		}
		times := tries.all()
		if len(times) != 2*runs {
			t.Fatalf("%d tries", len(times))
		}
		const jitter = 50 * time.Millisecond // of the replies that bring the turns
		for i, at := range times[textsPerSecond:] {
			if took := at.Sub(times[i]); took < time.Second-jitter {
				t.Errorf("%d tries within %v", textsPerSecond+1, took)
			}
		}
	})
}

func TestTenantHasOneExportAtATime(t *testing.T) {
	var written calls[string]
	write := func(_ context.Context, _ typed.Run, key string) (none, error) {
		switch {
		case strings.HasSuffix(key, "stuck"):
			return none{}, errDown
		case strings.HasSuffix(key, "bad"):
			return none{}, errRefused
		}
		written.add(key)
		return none{}, nil
	}
	ringcoretest.Simulate(t, 1, only(exports(write)), func(t *testing.T, c *ringcoretest.Cluster) {
		for _, name := range []string{"stuck", "may", "bad", "june"} {
			call(t, c, requestExport, "acme", name)
		}
		call(t, c, requestExport, "zenith", "may")
		c.Skip(10 * time.Second)
		c.Restart(c.Node(0))
		c.Skip(10 * time.Second)
		written.want(t, "zenith/may")

		must(t, export.Kill(t.Context(), c.Node(0), "acme/stuck"))
		c.Skip(10 * time.Second)
		written.want(t, "zenith/may", "acme/may", "acme/june")
	})
}

func TestReplyComesAfterThePaymentAndBeforeTheShipping(t *testing.T) {
	var done calls[string]
	bank := func(_ context.Context, run typed.Run, item string) (none, error) {
		switch {
		case item == "yacht":
			return none{}, errRefused
		case item == "desk" && run.Attempt <= 4: // for longer than a request waits
			return none{}, errDown
		}
		done.add("charged " + item)
		return none{}, nil
	}
	warehouse := func(_ context.Context, run typed.Run, item string) (none, error) {
		if run.Attempt <= 6 {
			return none{}, errDown
		}
		done.add("shipped " + item)
		return none{}, nil
	}
	ringcoretest.Simulate(t, 1, only(shop(bank, warehouse)), func(t *testing.T, c *ringcoretest.Cluster) {
		post := func(path string, want int) {
			t.Helper()
			reply := httptest.NewRecorder()
			shopHandler(c.Node(0)).ServeHTTP(reply, httptest.NewRequest(http.MethodPost, path, nil))
			if reply.Code != want {
				t.Fatalf("%s: %d %s, want %d", path, reply.Code, reply.Body, want)
			}
		}
		post("/orders/1/lamp", http.StatusOK)
		done.want(t, "charged lamp")
		c.Skip(48 * time.Hour)
		post("/orders/1/lamp", http.StatusOK)
		post("/orders/2/yacht", http.StatusPaymentRequired)
		post("/orders/3/desk", http.StatusAccepted)
		post("/orders/3/desk", http.StatusOK)
		done.want(t, "charged lamp", "shipped lamp", "charged desk")
	})
}

// calls records what another system has been asked.
type calls[T comparable] struct {
	mu   sync.Mutex
	list []T
}

func (c *calls[T]) add(call T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list = append(c.list, call)
}

func (c *calls[T]) all() []T {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.list)
}

func (c *calls[T]) want(t *testing.T, want ...T) {
	t.Helper()
	if got := c.all(); !slices.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func only(s ringcore.Service) ringcore.Config {
	return ringcore.Config{Services: []ringcore.Service{s}, Partitions: 8, WithoutKV: true}
}

func call[A, R any](t *testing.T, c *ringcoretest.Cluster, command typed.Command[A, R], key string, args A) {
	t.Helper()
	_, err := command.Do(t.Context(), c.Node(0), key, args)
	must(t, err)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

package leading

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/services/batch"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// add counts in three places of its key, and replies with the count. Its argument says how it fails, if at all.
var add = typed.Command[string, int]{Service: service, Name: "add"}

func onAdd(tx *ringcore.Tx, how string) (int, error) {
	if how == "refuse" {
		return 0, ringcore.Errorf(ringcore.CodeBadRequest, "refused")
	}
	n, _, err := counts.Get(tx, tx.Key())
	entries, scanned := 0, 0
	for range tx.Map("log").Ascend(nil, nil) {
		entries++
	}
	tx.Ascend(tx.Key(), func(key []byte, r ringcore.Record) bool {
		if slices.Equal(key, tx.Key()) {
			scanned, _ = counts.Parse(r.Value)
		}
		return false
	})
	if entries != n || how == "scan" && scanned != n {
		return 0, fmt.Errorf("the count is %d, its map has %d entries, and a scan finds %d", n, entries, scanned)
	}
	tx.Map("log").Put(fmt.Append(nil, n), nil)
	err = errors.Join(err, counts.Put(tx, tx.Key(), n+1))
	switch how {
	case "undo":
		return 0, errors.New("undone")
	case "panic":
		panic("in a batch")
	case "exit":
		runtime.Goexit()
	case "hang":
		time.Sleep(3 * time.Second)
	case "slow":
		time.Sleep(100 * time.Millisecond)
	}
	return n + 1, err
}

func adder() ringcore.Vnode { return typed.Methods{add.By(onAdd)} }

type leaderlessAdder struct{ typed.Methods }

func (leaderlessAdder) Blind([]byte) bool { return false }

// counting is a node that counts its requests.
type counting struct {
	*ringcore.Node
	requests *atomic.Int32
}

func (c counting) Command(ctx context.Context, service string, call ringcore.Call) ([]byte, error) {
	c.requests.Add(1)
	return c.Node.Command(ctx, service, call)
}

var failures = map[string]string{"refuse": "refused", "undo": "undone", "panic": "in a batch"}

// addAll calls 24 keys in turn, once for each of hows, and checks every outcome. done has the keys' counts.
func addAll(t *testing.T, on typed.Caller, done map[string]int, hows ...string) {
	t.Helper()
	var calls []typed.Keyed[string]
	for _, how := range hows {
		for key := range 24 {
			calls = append(calls, typed.Keyed[string]{Key: fmt.Sprint(key), Args: how})
		}
	}
	next := 0
	add.DoAll(t.Context(), on, calls, func(i, reply int, err error) {
		call := calls[next]
		next++
		if want, fails := failures[call.Args]; fails {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("call %d, %+v: %v", i, call, err)
			}
			return
		}
		done[call.Key]++
		if i != next-1 || err != nil || reply != done[call.Key] {
			t.Fatalf("call %d, %+v: got %d, want %d: %v", i, call, reply, done[call.Key], err)
		}
	})
	if next != len(calls) {
		t.Errorf("%d of %d calls have an outcome", next, len(calls))
	}
}

func TestDoAllKeepsOutcomesAndOrder(t *testing.T) {
	withOneAndThreeReplicas(t, func(t *testing.T, replicas int) {
		testcluster.Simulate(t, 3, config(replicas, adder), func(t *testing.T, c *testcluster.Cluster) {
			at := counting{(*ringcore.Node)(c.Node(0).Handle()), new(atomic.Int32)}
			done := make(map[string]int)
			addAll(t, at, done, "", "scan", "refuse", "scan")
			if got := at.requests.Load(); got > 8 {
				t.Errorf("%d requests for 8 partitions", got)
			}
			for _, on := range []typed.Caller{at, typed.Client(c.Client(client.Config{})), struct{ typed.Caller }{at}} {
				addAll(t, on, done, "", "undo", "", "panic", "slow", "")
				addAll(t, on, done)
			}
			addAll(t, at, done, slices.Repeat([]string{""}, 50)...)

			ended, cancel := context.WithCancel(t.Context())
			cancel()
			add.DoAll(ended, at, make([]typed.Keyed[string], 2), func(_, _ int, err error) { c.WantError(err, "before the call was sent") })
		})
	})
}

// The host gives up the whole request of a handler that does not return. The other calls in it are not at fault.
func TestDoAllBesideAHandlerThatIsAbandoned(t *testing.T) {
	withOneAndThreeReplicas(t, func(t *testing.T, replicas int) {
		cfg := config(replicas, adder)
		cfg.HandlerLimit = time.Second
		testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
			done := make(map[string]int)
			for how, on := range map[string]typed.Caller{"exit": c.Node(0), "hang": typed.Client(c.Client(client.Config{}))} {
				calls := make([]typed.Keyed[string], 64)
				for i := range calls {
					calls[i].Key = fmt.Sprint(i)
				}
				const faulty = 30
				calls[faulty] = typed.Keyed[string]{Key: how, Args: how}
				add.DoAll(t.Context(), on, calls, func(i, reply int, err error) {
					key := calls[i].Key
					done[key]++
					if i == faulty && err == nil || i != faulty && (err != nil || reply != done[key]) {
						t.Errorf("beside %q, call %d: %d, %v", how, i, reply, err)
					}
				})
			}
			time.Sleep(3 * time.Second)
		})
	})
}

func TestDoAllWithAnIdempotencyKey(t *testing.T) {
	testcluster.Simulate(t, 3, config(3, adder), func(t *testing.T, c *testcluster.Cluster) {
		calls := []typed.Keyed[string]{{Key: "a"}, {Key: "a"}, {Key: "b"}, {Key: "a", Args: "scan"}}
		for _, on := range []typed.Caller{c.Node(0), typed.Client(c.Client(client.Config{}))} {
			add.Once("order").DoAll(t.Context(), on, calls, func(i, reply int, err error) {
				reused := calls[i].Args != ""
				if reused != errors.Is(err, typed.ErrKeyReused) || !reused && reply != 1 {
					t.Errorf("call %d: %d, %v", i, reply, err)
				}
			})
		}
	})
}

func TestDoAllThroughChanges(t *testing.T) {
	testcluster.Simulate(t, 3, config(3, adder), func(t *testing.T, c *testcluster.Cluster) {
		on := typed.Client(c.Client(client.Config{}))
		done := make(map[string]int)
		for _, change := range []func(){
			func() { c.Resize(32) },
			func() { c.Join() },
			func() { c.Kill(c.Node(0)) },
		} {
			changed := make(chan struct{})
			go func() {
				defer close(changed)
				time.Sleep(150 * time.Millisecond)
				change()
			}()
			addAll(t, on, done, slices.Repeat([]string{"", "slow"}, 8)...)
			<-changed
		}
	})
}

// A leaderless service refuses a batch as an older release does.
func TestDoAllWhereBatchesAreUnknown(t *testing.T) {
	count := 0
	vnode := leaderlessAdder{typed.Methods{add.By(func(*ringcore.Tx, string) (int, error) { count++; return count, nil })}}
	testcluster.Simulate(t, 1, config(1, func() ringcore.Vnode { return vnode }), func(t *testing.T, c *testcluster.Cluster) {
		add.DoAll(t.Context(), c.Node(0), slices.Repeat([]typed.Keyed[string]{{Key: "k"}}, 5), func(i, reply int, err error) {
			if reply != i+1 {
				t.Errorf("call %d: %d, %v", i, reply, err)
			}
		})
	})
}

func TestBatchCannotNameAnEndUserOrAnotherPartition(t *testing.T) {
	testcluster.Simulate(t, 1, config(1, adder), func(t *testing.T, c *testcluster.Cluster) {
		n := c.Node(0)
		call, err := add.Call("0", "")
		c.Must(err)
		asUser, err := header.WithUser("ann", call.Body)
		c.Must(err)
		other := []byte("x")
		for n.Locate("", other) == n.Locate("", call.Key) {
			other = append(other, 'x')
		}
		whole := batch.Append(nil, call.Key, call.Body)
		for _, body := range [][]byte{batch.Append(nil, call.Key, asUser), batch.Append(nil, other, call.Body), whole[:len(whole)-1]} {
			_, err := n.Command(t.Context(), service, ringcore.Call{Key: call.Key, Body: body})
			c.WantError(err, "bad_request", "the batch")
		}
	})
}

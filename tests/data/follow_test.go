package data

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

type record struct {
	Key   string // of the record; that of the call if empty
	Value int    // 0 deletes it
}

var (
	setRecord = typed.Command[record, struct{}]{Service: "board", Name: "set"}
	getRecord = typed.Query[string, int]{Service: "board", Name: "get"}
	sumPrefix = typed.Query[string, int]{Service: "board", Name: "sum"}
	hasPassed = typed.Query[time.Time, bool]{Service: "board", Name: "passed"}
)

// board is a service of numbers, which counts the runs of its queries.
type board struct{ runs atomic.Int64 }

func (b *board) config(replicas int) node.Config {
	own := func(tx *ringcore.Tx, key string) []byte { return []byte(string(tx.Key()) + key) }
	return node.Config{Replicas: replicas, Partitions: 8, Services: []ringcore.Service{testcluster.Service("board", replicas, typed.Methods{
		setRecord.By(func(tx *ringcore.Tx, r record) (struct{}, error) {
			if tx.Put(own(tx, r.Key), []byte(strconv.Itoa(r.Value))); r.Value == 0 {
				tx.Delete(own(tx, r.Key))
			}
			return struct{}{}, nil
		}),
		getRecord.By(func(tx *ringcore.Tx, key string) (int, error) {
			b.runs.Add(1)
			if value, ok := tx.Get(own(tx, key)); ok {
				return strconv.Atoi(string(value))
			}
			return 0, ringcore.Errorf(ringcore.CodeNotFound, "no such record")
		}),
		sumPrefix.By(func(tx *ringcore.Tx, prefix string) (sum int, _ error) {
			b.runs.Add(1)
			tx.Ascend(own(tx, prefix), func(key []byte, r ringcore.Record) bool {
				if !strings.HasPrefix(string(key), string(own(tx, prefix))) {
					return false
				}
				n, _ := strconv.Atoi(string(r.Value)) // 0 for a tombstone
				sum += n
				return true
			})
			return sum, nil
		}),
		hasPassed.By(func(tx *ringcore.Tx, at time.Time) (bool, error) { return tx.Passed(at), nil }),
	})}}
}

func setBoard(t *testing.T, on typed.Caller, r record) {
	t.Helper()
	testcluster.Eventually(t, "the record is set", func() error {
		_, err := setRecord.Do(t.Context(), on, "k", r)
		return err
	})
}

// reader takes what a sequence yields, as text, one at a time.
type reader struct {
	t    *testing.T
	got  chan string
	stop func()
}

func read[R any](t *testing.T, follow func(context.Context) iter.Seq2[R, error]) *reader {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	r := &reader{t, make(chan string), func() { cancel(); running.Wait() }}
	t.Cleanup(r.stop)
	running.Go(func() {
		defer close(r.got)
		for value, err := range follow(ctx) {
			text := fmt.Sprint(value)
			if e, ok := errors.AsType[*wire.Error](err); ok {
				text = e.Code.String()
			}
			select {
			case r.got <- text:
			case <-ctx.Done():
			}
		}
	})
	return r
}

func following[A, R any](t *testing.T, q typed.Query[A, R], on typed.Caller, args A) *reader {
	return read(t, func(ctx context.Context) iter.Seq2[R, error] { return q.Follow(ctx, on, "k", args) })
}

// want checks the next item, which is "" after the last.
func (r *reader) want(item any, within time.Duration) {
	r.t.Helper()
	select {
	case got := <-r.got:
		if got != fmt.Sprint(item) {
			r.t.Fatalf("the subscriber got %q, want %q", got, fmt.Sprint(item))
		}
	case <-time.After(within):
		r.t.Fatalf("the subscriber did not get %v within %v", item, within)
	}
}

// subscribersEverywhere follows the record of the key through a client and through each node.
func subscribersEverywhere(t *testing.T, c *cluster, nodes ...*node.Node) []*reader {
	all := []*reader{following(t, getRecord, typed.Client(c.Client(client.Config{})), "")}
	for _, n := range nodes {
		all = append(all, following(t, getRecord, n, ""))
	}
	return all
}

func wantAll(readers []*reader, item any, within time.Duration) {
	for end := time.Now().Add(within); len(readers) > 0; readers = readers[1:] {
		readers[0].t.Helper()
		readers[0].want(item, max(time.Until(end), time.Microsecond))
	}
}

func wantSubscribers(t *testing.T, c *cluster, want int) {
	t.Helper()
	got := 0
	for _, n := range c.Nodes() {
		for _, m := range n.Admin().Metrics() {
			if m.Name == "followers" && m.Labels["service"] == "board" {
				got += int(m.Value)
			}
		}
	}
	if got != want {
		t.Errorf("the metrics count %d subscribers, want %d", got, want)
	}
}

func TestSubscribersWaitWithoutPolling(t *testing.T) {
	t.Parallel()
	for _, variant := range []struct {
		replicas int
		storage  string
	}{{1, "disk"}, {3, "disk"}, {1, "memory"}} {
		b := new(board)
		cfg := b.config(variant.replicas)
		cfg.Storage = variant.storage
		subStory(t, fmt.Sprintf("%+v", variant), 4, cfg, func(t *testing.T, c *cluster) {
			for _, from := range c.Nodes() {
				for _, to := range c.Others(from) {
					c.SetLink(from, to, sim.Link{Delay: time.Millisecond, Steady: true})
				}
			}
			all, writer := subscribersEverywhere(t, c, c.Nodes()...), c.Node(0)
			wantAll(all, "not_found", 5*time.Second)
			setBoard(t, writer, record{Value: 1})
			wantAll(all, 1, time.Second)

			time.Sleep(time.Second)
			wantSubscribers(t, c, len(all))
			runs := b.runs.Load()
			setBoard(t, writer, record{Key: "/other", Value: 1})
			if time.Sleep(15 * time.Second); b.runs.Load() != runs {
				t.Fatalf("the query ran %d times while its record did not change", b.runs.Load()-runs)
			}
			setBoard(t, writer, record{Value: 2})
			wantAll(all, 2, 2*time.Millisecond)
			time.Sleep(time.Second)
			setBoard(t, writer, record{Value: 2})
			setBoard(t, writer, record{})
			wantAll(all, "not_found", 2*time.Millisecond)

			time.Sleep(time.Second)
			for _, r := range all {
				r.stop()
			}
			time.Sleep(time.Second)
			wantSubscribers(t, c, 0)
			runs = b.runs.Load()
			setBoard(t, writer, record{Value: 3})
			if time.Sleep(time.Second); b.runs.Load() != runs {
				t.Fatal("the query ran after its subscribers had gone")
			}
		})
	}
}

func TestSubscribersWakeByRangesAndTime(t *testing.T) {
	t.Parallel()
	b := new(board)
	subStory(t, "3 replicas", 3, b.config(3), func(t *testing.T, c *cluster) {
		n := c.Node(0)
		setBoard(t, n, record{"/c", 100})
		sum := following(t, sumPrefix, n, "/b")
		sum.want(0, time.Second)
		time.Sleep(time.Second)
		runs := b.runs.Load()
		setBoard(t, n, record{"/a", 10})
		setBoard(t, n, record{"/d", 10})
		if time.Sleep(time.Second); b.runs.Load() != runs {
			t.Fatal("writes outside its range have run the query")
		}
		setBoard(t, n, record{"/b1", 1})
		sum.want(1, 5*time.Millisecond)
		setBoard(t, n, record{"/b2", 2})
		sum.want(3, 5*time.Millisecond)

		passed := following(t, hasPassed, n, time.Now().Add(3*time.Second))
		passed.want(false, time.Second)
		passed.want(true, 3*time.Second+10*time.Millisecond)
	})
}

func TestSubscribersOutlastFaults(t *testing.T) {
	t.Parallel()
	for _, replicas := range []int{1, 3} {
		subStory(t, fmt.Sprint(replicas, " replicas"), 4, new(board).config(replicas), func(t *testing.T, c *cluster) {
			leader := func() *node.Node { return c.LeaderOf("board", "", "k") }
			stays := c.Others(leader())[2]
			for _, n := range c.Nodes() { // one without a replica
				if !strings.Contains(fmt.Sprint(n.Parts().Meta.Ring().Replicas(n.Locate("", []byte("k")), replicas)), string(n.Info().ID)) {
					stays = n
				}
			}
			setBoard(t, stays, record{Value: 1})
			all, value := subscribersEverywhere(t, c, stays), 1
			wantAll(all, 1, time.Second)
			check := func(what string) {
				t.Helper()
				c.Logf("after %s", what)
				value++
				setBoard(t, stays, record{Value: value})
				wantAll(all, value, 3*time.Second)
				time.Sleep(time.Second)
			}
			for _, end := range []func(*node.Node){c.Kill, c.Stop} {
				old := leader()
				if end(old); replicas > 1 {
					check("the leader's end")
				}
				c.Restart(old)
				check("its restart")
				c.Settle()
			}
			old := leader()
			if c.Isolate(old); replicas > 1 { // the client still reaches it
				check("its isolation")
			}
			time.Sleep(2 * time.Second)
			c.Heal()
			check("healing")
			c.Settle()
			old = leader()
			if c.Pause(old); replicas > 1 {
				check("its pause")
			}
			time.Sleep(2 * time.Second)
			c.Resume(old)
			check("its resumption")
			c.Settle()
			c.Leave(leader())
			check("its leave")
		})
	}
}

// Readers of any speed see only rising values, and the last one.
func TestSubscribersNeverGoBack(t *testing.T) {
	t.Parallel()
	for _, replicas := range []int{1, 3} {
		subStory(t, fmt.Sprint(replicas, " replicas"), 3, new(board).config(replicas), func(t *testing.T, c *cluster) {
			const last = 200
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			cl, stale := typed.Client(c.Client(client.Config{})), getRecord
			stale.Quorum = ringcore.One
			setBoard(t, cl, record{Value: 1})
			var readers sync.WaitGroup
			for i := range 8 {
				readers.Go(func() {
					before := 0
					for value, err := range stale.Follow(ctx, cl, "k", "") {
						if err != nil || value <= before {
							t.Errorf("reader %d: %d, %v after %d", i, value, err, before)
						}
						if before = value; err != nil || value == last {
							return
						}
						time.Sleep(time.Duration(i*i) * 100 * time.Microsecond)
					}
				})
			}
			for value := 2; value <= last; value++ {
				if setBoard(t, cl, record{Value: value}); value == last/2 {
					old := c.LeaderOf("board", "", "k")
					c.Kill(old)
					c.Restart(old)
				}
			}
			readers.Wait()
		})
	}
}

func TestSubscribersTakeNoRoomOfRequests(t *testing.T) {
	t.Parallel()
	b := new(board)
	subStory(t, "one connection", 1, b.config(1), func(t *testing.T, c *cluster) {
		cl := c.Client(client.Config{})
		var all []*reader
		for range 1100 { // more than a connection's requests in flight
			all = append(all, following(t, getRecord, typed.Client(cl), ""))
		}
		wantAll(all, "not_found", 5*time.Second)
		time.Sleep(time.Second)
		runs := b.runs.Load()
		setBoard(t, typed.Client(cl), record{Value: 1})
		if wantAll(all, 1, 100*time.Millisecond); b.runs.Load() > runs+100 {
			t.Errorf("one change ran the query %d times", b.runs.Load()-runs)
		}

		time.Sleep(time.Second)
		noError(t, cl.Close())
		wantAll(all, "shutting_down", time.Second)
		wantAll(all, "", time.Second)
		time.Sleep(time.Second)
		runs = b.runs.Load()
		setBoard(t, c.Node(0), record{Value: 2})
		if time.Sleep(time.Second); b.runs.Load() != runs {
			t.Error("the query ran after its subscribers' connection had gone")
		}

		local := following(t, getRecord, c.Node(0), "")
		remote := following(t, getRecord, typed.Client(c.Client(client.Config{})), "")
		wantAll([]*reader{local, remote}, 2, time.Second)
		runs = b.runs.Load()
		if time.Sleep(8 * time.Minute); b.runs.Load() == runs {
			t.Error("a wait has lasted 8 minutes")
		}
		setBoard(t, c.Node(0), record{Value: 3})
		wantAll([]*reader{local, remote}, 3, 50*time.Millisecond)
		time.Sleep(time.Second)
		began := time.Now()
		if c.Stop(c.Node(0)); time.Since(began) > 400*time.Millisecond {
			t.Errorf("subscribers have held up the stop for %v", time.Since(began))
		}
		local.want("shutting_down", time.Second)
		remote.want("unavailable", 70*time.Second)
	})
}

func TestSubscribersPollWhereNothingWaits(t *testing.T) {
	t.Parallel()
	b := new(board)
	cfg := b.config(3)
	cfg.Hold = map[string]int{wire.FollowCapability: 0}
	subStory(t, "without the capability", 3, cfg, func(t *testing.T, c *cluster) {
		all := subscribersEverywhere(t, c, c.Node(0))
		wantAll(all, "not_found", time.Second)
		if time.Sleep(10 * time.Second); b.runs.Load() < 20 || b.runs.Load() > 80 {
			t.Errorf("two subscribers ran %d queries in 10 s", b.runs.Load())
		}
		setBoard(t, c.Node(1), record{Value: 1})
		wantAll(all, 1, time.Second)

		unknown := following(t, typed.Query[int, int]{Service: "board", Name: "unknown"}, c.Node(0), 0)
		unknown.want("not_supported", time.Second)
		unknown.want("", time.Second)
	})
	services := []ringcore.Service{testcluster.Service("highest", 3, testcluster.Highest{}), testcluster.Service("any", 3, anyReplica{})}
	subStory(t, "without a leader", 3, node.Config{Partitions: 8, Services: services}, func(t *testing.T, c *cluster) {
		for _, s := range services {
			write := func(value string) {
				_, err := c.Node(0).Command(t.Context(), s.Name, wire.Call{Key: []byte("k"), Body: []byte(value), Quorum: wire.QuorumAll})
				noError(t, err)
			}
			write("1")
			r := read(t, func(ctx context.Context) iter.Seq2[[]byte, error] {
				return c.Node(1).Follow(ctx, s.Name, wire.Call{Key: []byte("k")})
			})
			r.want([]byte("1"), time.Second)
			write("2")
			r.want([]byte("2"), time.Second)
		}
	})
}

// anyReplica is a leaderless service that cannot combine replies.
type anyReplica struct{ testcluster.Register }

func (anyReplica) Blind([]byte) bool { return true }

package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

func put(t *testing.T, c *Client, key, value string) {
	t.Helper()
	if err := c.Put(t.Context(), "b", []byte(key), []byte(value), WriteOptions{}); err != nil {
		t.Fatalf("put %q: %v", key, err)
	}
}

// wantValue reads key of its owner first.
func wantValue(t *testing.T, c *Client, key, want string) Object {
	t.Helper()
	obj, err := c.Get(t.Context(), "b", []byte(key), ReadOptions{R: One})
	if err != nil || string(obj.Value) != want {
		t.Fatalf("get %q: %q, %v; want %q", key, obj.Value, err, want)
	}
	return obj
}

// This one runs over TCP.
func TestPutGetDelete(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprintf("n=%d", replicas), func(t *testing.T) {
			c := unstarted(t, 3, replicas).start().client()
			if _, err := c.Get(t.Context(), "b", []byte("a"), ReadOptions{}); !errors.Is(err, ErrNotFound) {
				t.Fatalf("get of nothing: %v", err)
			}
			put(t, c, "a", "1")
			obj := wantValue(t, c, "a", "1")
			back, err := ParseContext(obj.Context.String())
			if err != nil || back != obj.Context || obj.Context.String() == "" {
				t.Fatalf("context %v came back as %v: %v", obj.Context, back, err)
			}
			at := time.UnixMilli(2_000_000_000_000)
			if err := c.Put(t.Context(), "b", []byte("a"), []byte("2"), WriteOptions{Context: obj.Context, Expires: at}); err != nil {
				t.Fatal(err)
			}
			if obj := wantValue(t, c, "a", "2"); !obj.Expires.Equal(at) {
				t.Fatalf("expires %v", obj.Expires)
			}
			old, err := c.Delete(t.Context(), "b", []byte("a"), WriteOptions{})
			if err != nil || string(old.Value) != "2" {
				t.Fatalf("delete: %q, %v", old.Value, err)
			}
			if _, err := c.Delete(t.Context(), "b", []byte("a"), WriteOptions{}); !errors.Is(err, ErrNotFound) {
				t.Fatalf("second delete: %v", err)
			}
		})
	}
}

// Whether fallbacks count is the bucket's to say, unless the options do.
func TestFallbacksCountAsAsked(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		for _, x := range []struct {
			sloppy, strict bool
			want           wire.CallFlags
		}{{}, {sloppy: true, want: wire.CallSloppy}, {strict: true, want: wire.CallStrict}} {
			f := newCluster(t, 3, 3)
			c := f.client()
			f.setRefuse(func(_ *node, frame *wire.Frame) (wire.Code, string) {
				if frame.Op == wire.OpCommand || frame.Op == wire.OpQuery {
					call, err := wire.ParseCall(frame.Body)
					if got := call.Flags &^ wire.CallBlind; err != nil || got != x.want {
						t.Errorf("%+v: operation %d has the flags %b, %v; want %b", x, frame.Op, got, err, x.want)
					}
				}
				return wire.OK, ""
			})
			read, write := ReadOptions{Sloppy: x.sloppy, Strict: x.strict}, WriteOptions{Sloppy: x.sloppy, Strict: x.strict}
			err := c.Put(t.Context(), "b", []byte("k"), []byte("v"), write)
			_, got := c.Get(t.Context(), "b", []byte("k"), read)
			_, deleted := c.Delete(t.Context(), "b", []byte("k"), write)
			_, asked := c.Query(t.Context(), codec.Service, Call{Bucket: "b", Key: []byte("k"), Sloppy: x.sloppy, Strict: x.strict, Body: codec.AppendQuery(nil, codec.QueryStat)})
			if err := errors.Join(err, got, deleted, asked); err != nil {
				t.Errorf("%+v: %v", x, err)
			}
		}
	})
}

func TestRequestsGoStraightToTheOwner(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 3, 3)
		c := f.client()
		for i := range 100 {
			key := fmt.Sprint(i)
			before := f.owner(key, 0).count(wire.OpCommand)
			put(t, c, key, "v")
			if f.owner(key, 0).count(wire.OpCommand) != before+1 {
				t.Fatalf("key %q did not go to its owner", key)
			}
		}
		pong, err := c.Ping(t.Context(), []byte("7"))
		want := ring.Locate(ring.HashKey(codec.DefaultBucket, []byte("7")), fakeQ)
		if err != nil || pong.Partition != want || !strings.HasPrefix(pong.Node, "n") {
			t.Fatalf("ping: %+v, %v; want partition %d", pong, err, want)
		}
	})
}

// What several replicas answer together one of them is asked for, whatever the key, until it
// has enough to do.
func TestReadsOfAQuorumGoToOneNode(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 3, 3)
		c := f.client()
		for i := range 50 {
			put(t, c, fmt.Sprint(i), "v") // connects to all
		}
		var before, asked [3]int
		read := func(r Quorum) {
			for i, n := range f.nodes {
				before[i] = n.count(wire.OpQuery)
			}
			for i := range 50 {
				if _, err := c.Get(t.Context(), "b", []byte(fmt.Sprint(i)), ReadOptions{R: r}); err != nil {
					t.Fatal(err)
				}
			}
			for i, n := range f.nodes {
				asked[i] = n.count(wire.OpQuery) - before[i]
			}
		}
		if read(One); slices.Contains(asked[:], 0) {
			t.Errorf("for one replica's word: %v", asked)
		}
		one, all := c.view.Load(), *c.view.Load()
		all.quorums = map[string]wire.BucketProps{"b": {R: 1}}
		c.view.Store(&all)
		if read(wire.QuorumDefault); slices.Contains(asked[:], 0) {
			t.Errorf("for one replica's word, as the bucket has it: %v", asked)
		}
		c.view.Store(one)
		if q := (request{op: wire.OpQuery, service: wire.ServiceID("counter")}); one.quorumRead(&q) {
			t.Error("a service that may not make one answer of several is asked as if it did")
		}
		read(Majority)
		lead := slices.Index(asked[:], 50)
		if lead < 0 {
			t.Fatalf("for that of a majority: %v", asked)
		}
		busy := c.view.Load().peers[f.nodes[lead].id].short.link.Load()
		for range leadMost {
			busy.slots <- struct{}{}
		}
		if read(Majority); asked[lead] > 0 || !slices.Contains(asked[:], 50) {
			t.Errorf("when node %d is busy: %v", lead, asked)
		}
		for range leadMost {
			<-busy.slots
		}
	})
}

func TestManyCallersShareOneConnection(t *testing.T) {
	testenv.Long(t)
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 1, 1)
		c := f.open(Config{Timeout: time.Minute})
		var wg sync.WaitGroup
		for i := range 2000 {
			wg.Go(func() {
				key, value := []byte(fmt.Sprint(i)), fmt.Sprint("value ", i)
				if err := c.Put(t.Context(), "b", key, []byte(value), WriteOptions{}); err != nil {
					t.Errorf("put: %v", err)
				}
				if obj, err := c.Get(t.Context(), "b", key, ReadOptions{}); err != nil || string(obj.Value) != value {
					t.Errorf("get %s: %q, %v", key, obj.Value, err)
				}
			})
		}
		wg.Wait()
		f.nodes[0].set(func() {
			if len(f.nodes[0].conns) != 1 {
				t.Errorf("%d connections", len(f.nodes[0].conns))
			}
		})
	})
}

// An answer that names a newer ring has it fetched; routing follows.
func TestLearnsTheRing(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 3, 1)
		c := f.client()
		put(t, c, "a", "1")
		from := f.owner("a", 0)
		p := ring.Locate(ring.HashKey("b", []byte("a")), fakeQ)
		to := f.nodes[(slices.Index(f.nodes, from)+1)%3]
		f.change(func(r *ring.Ring) {
			r.Assignments[p] = ring.Assignment{Gen: 2, Replicas: []ring.Replica{{Node: to.id}}}
		})
		wantValue(t, c, "a", "1")
		eventually(t, "the new ring is known", func() bool { return c.view.Load().ring.Epoch == 2 })
		before := to.count(wire.OpQuery)
		wantValue(t, c, "a", "1")
		if to.count(wire.OpQuery) != before+1 {
			t.Fatal("the new owner was not asked")
		}
	})
}

// A node that leaves is not asked any more, and what it was asked for is still answered.
func TestNodeThatLeavesAnswers(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 3, 1)
		c := f.client()
		put(t, c, "a", "1")
		from := f.owner("a", 0)
		l := c.view.Load().peers[from.id].short.link.Load()
		from.set(func() { from.slow = 300 * time.Millisecond })
		answered := make(chan error, 1)
		go func() {
			_, err := c.Command(t.Context(), "kv", Call{Bucket: "b", Key: []byte("a"), Body: codec.AppendCommand(nil, &codec.Command{Op: codec.OpTake})})
			answered <- err
		}()
		eventually(t, "it is under way", func() bool { return from.count(wire.OpCommand) == 2 })
		f.mu.Lock()
		f.left = from
		f.mu.Unlock()
		f.change(func(*ring.Ring) {})
		c.noteEpoch(2)
		eventually(t, "the node has left", func() bool { return c.view.Load().peers[from.id] == nil })
		if err := <-answered; err != nil {
			t.Errorf("what was under way: %v", err)
		}
		eventually(t, "the connection is closed", l.broken)
	})
}

// Each node is replaced by another one while the client asks for nothing.
func TestIdleClientKeepsTrack(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 3, 3)
		c := f.client()
		for i := range 20 {
			put(t, c, fmt.Sprint(i), "v") // connects to all
		}
		for i, n := range f.nodes {
			f.change(func(*ring.Ring) {})
			n.stop()
			n.start() // elsewhere
			f.change(func(*ring.Ring) {})
			eventually(t, fmt.Sprint("the client knows of node ", i+1), func() bool {
				p := c.view.Load().peers[n.id]
				return p != nil && p.addr == n.address()
			})
		}
		wantValue(t, c, "7", "v")
	})
}

// A refusal that says that nothing ran is tried again until it works.
func TestTriesAgainWhatDidNotRun(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		for _, code := range []wire.Code{wire.Moved, wire.Overload, wire.ShuttingDown, wire.NotReadable} {
			f := newCluster(t, 3, 1)
			c := f.client()
			refuseFive := func() {
				left := 5
				f.setRefuse(func(*node, *wire.Frame) (wire.Code, string) {
					if left--; left >= 0 {
						return code, "not now"
					}
					return wire.OK, ""
				})
			}
			refuseFive()
			put(t, c, "a", "1")
			refuseFive()
			if _, err := c.Delete(t.Context(), "b", []byte("a"), WriteOptions{}); err != nil {
				t.Errorf("%v: delete: %v", code, err)
			}
		}
	})
}

func TestFinalErrorsAreNotTriedAgain(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		for code, want := range map[wire.Code]error{
			wire.Unavailable: ErrUnavailable, wire.TooLarge: ErrTooLarge, wire.Corrupt: &Error{Code: wire.Corrupt},
		} {
			f := newCluster(t, 3, 3)
			f.setRefuse(func(*node, *wire.Frame) (wire.Code, string) { return code, "reached 1 of 2" })
			c := f.client()
			_, err := c.Get(t.Context(), "b", []byte("a"), ReadOptions{})
			if !errors.Is(err, want) || errors.Is(err, ErrNotFound) || !strings.Contains(err.Error(), "reached 1 of 2") {
				t.Errorf("%v: %v", code, err)
			}
			total := 0
			for _, n := range f.nodes {
				total += n.count(wire.OpQuery)
			}
			if total != 1 {
				t.Errorf("%v: asked %d times", code, total)
			}
		}
	})
}

// A coordinator that reaches too few replicas may be the one that is disconnected: each
// node is asked once before that is the answer. What may not run twice is told at once.
func TestQuorumNotMetIsAskedElsewhere(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 3, 3)
		c := f.client()
		isolated := f.owner("a", 0)
		f.setRefuse(func(n *node, _ *wire.Frame) (wire.Code, string) {
			if n == isolated {
				return wire.QuorumNotMet, "reached 1 of 2"
			}
			return wire.OK, ""
		})
		put(t, c, "a", "1")
		wantValue(t, c, "a", "1")
		_, err := c.Command(t.Context(), "kv", Call{Bucket: "b", Key: []byte("a"), Body: []byte("x")})
		if !errors.Is(err, ErrQuorum) {
			t.Errorf("a command that reads: %v", err)
		}

		f.setRefuse(func(*node, *wire.Frame) (wire.Code, string) { return wire.QuorumNotMet, "reached 1 of 2" })
		asked := func() (total int) {
			for _, n := range f.nodes {
				total += n.count(wire.OpQuery)
			}
			return total
		}
		for _, code := range []wire.Code{wire.Overload, wire.Unavailable, wire.DiskFull} { // of nodes that did not run it
			f.setRefuse(func(n *node, _ *wire.Frame) (wire.Code, string) {
				if n == isolated {
					return wire.QuorumNotMet, "reached 1 of 2"
				}
				return code, ""
			})
			err := c.Put(t.Context(), "b", []byte("a"), []byte("2"), WriteOptions{Timeout: 50 * time.Millisecond})
			if !errors.Is(err, ErrQuorum) && !errors.Is(err, ErrMaybe) { // the latter if the time is over while a node is asked
				t.Errorf("one replica has stored it, and the others say %v: %v", code, err)
			}
		}
		f.setRefuse(func(*node, *wire.Frame) (wire.Code, string) { return wire.QuorumNotMet, "reached 1 of 2" })
		before := asked()
		if _, err := c.Get(t.Context(), "b", []byte("a"), ReadOptions{}); !errors.Is(err, ErrQuorum) || !strings.Contains(err.Error(), "reached 1 of 2") {
			t.Errorf("get: %v", err)
		}
		if n := asked() - before; n != 3 {
			t.Errorf("asked %d times", n)
		}
	})
}

// A coordinator that has waited for a replica which is there, and reached too few all the
// same, is asked again as long as there is time: a slot that moves holds its requests until
// the outcome is known.
func TestQuorumNotMetAfterLongIsAskedAgain(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 3, 3)
		c := f.client()
		put(t, c, "a", "1")
		delay := func(d time.Duration) {
			for _, n := range f.nodes {
				n.set(func() { n.slow = d })
			}
		}
		delay(400 * time.Millisecond) // the first coordinator waits almost until its deadline
		var asked atomic.Int64
		f.setRefuse(func(_ *node, frame *wire.Frame) (wire.Code, string) {
			if frame.Op != wire.OpQuery || asked.Add(1) > 3 {
				return wire.OK, ""
			}
			delay(0)
			return wire.QuorumNotMet, "reached 1 of 2"
		})
		got, err := c.Get(t.Context(), "b", []byte("a"), ReadOptions{Timeout: 1500 * time.Millisecond})
		if err != nil || string(got.Value) != "1" {
			t.Errorf("get: %q, %v, after %d questions", got.Value, err, asked.Load())
		}
	})
}

// A node that is none of the replicas any more, and is disconnected, is not the last word: the
// client sent the request there because its ring was old.
func TestFormerReplicaThatIsCutOff(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 4, 1)
		c := f.client()
		put(t, c, "a", "1")
		former := f.owner("a", 0)
		f.setRefuse(func(n *node, _ *wire.Frame) (wire.Code, string) {
			if n == former {
				return wire.Unavailable, "no replica of the partition could be reached"
			}
			return wire.OK, ""
		})
		p := ring.Locate(ring.HashKey("b", []byte("a")), fakeQ)
		f.change(func(r *ring.Ring) {
			heir := f.nodes[(slices.Index(f.nodes, former)+1)%4]
			r.Assignments[p] = ring.Assignment{Gen: 2, Replicas: []ring.Replica{{Node: heir.id}}}
		})
		wantValue(t, c, "a", "1")
		put(t, c, "a", "2")
		if n := former.count(wire.OpQuery) + former.count(wire.OpCommand); n > 3 { // the first put, and each once while the client did not know
			t.Errorf("the former replica was asked %d times", n)
		}
	})
}

func TestOverloadEndsAtTheDeadline(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 1, 1)
		f.setRefuse(func(*node, *wire.Frame) (wire.Code, string) { return wire.Overload, "full" })
		err := f.client().Put(t.Context(), "b", []byte("a"), nil, WriteOptions{Timeout: 50 * time.Millisecond})
		if !errors.Is(err, ErrOverload) {
			t.Fatalf("put: %v", err)
		}
		if n := f.nodes[0].count(wire.OpCommand); n < 2 || n > 40 {
			t.Fatalf("asked %d times in 50 ms", n)
		}
	})
}

func TestOverloadIsReturnedAtOnceIfAsked(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 3, 3)
		f.setRefuse(func(*node, *wire.Frame) (wire.Code, string) { return wire.Overload, "full" })
		c := f.open(Config{NoBackoff: true})
		if err := c.Put(t.Context(), "b", []byte("a"), nil, WriteOptions{Timeout: time.Hour}); !errors.Is(err, ErrOverload) {
			t.Fatalf("put: %v", err)
		}
		if _, err := c.Keys(t.Context(), "b", CoverOptions{Timeout: time.Hour}, func(*Item) error { return nil }); !errors.Is(err, ErrOverload) {
			t.Fatalf("keys: %v", err)
		}
		if n := f.owner("a", 0).count(wire.OpCommand); n != 1 {
			t.Fatalf("asked %d times", n)
		}
	})
}

// A full disk is the cluster's last word: its nodes have asked each other.
func TestFullDiskIsFinal(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 3, 3)
		f.setRefuse(func(*node, *wire.Frame) (wire.Code, string) { return wire.DiskFull, "no room" })
		err := f.client().Put(t.Context(), "b", []byte("a"), nil, WriteOptions{})
		if !errors.Is(err, ErrDiskFull) || errors.Is(err, ErrMaybe) {
			t.Fatalf("put: %v", err)
		}
		total := 0
		for _, n := range f.nodes {
			total += n.count(wire.OpCommand)
		}
		if total != 1 {
			t.Errorf("asked %d times", total)
		}
	})
}

func TestGoesOnWithoutANodeThatIsDown(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 3, 3)
		c := f.client()
		for i := range 50 {
			put(t, c, fmt.Sprint(i), "v")
		}
		f.nodes[1].stop()
		for i := range 50 {
			wantValue(t, c, fmt.Sprint(i), "v")
			put(t, c, fmt.Sprint(i), "w")
		}
		// It comes back under another address.
		f.nodes[1].start()
		f.change(func(*ring.Ring) {})
		eventually(t, "the node is asked again", func() bool {
			for i := range 50 {
				wantValue(t, c, fmt.Sprint(i), "w")
			}
			return f.nodes[1].count(wire.OpQuery) > 0
		})
	})
}

// The owner takes requests and answers none: others are asked in time.
func TestGoesOnWithoutANodeThatHangs(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 3, 3)
		c := f.client()
		put(t, c, "a", "1")
		f.owner("a", 0).set(func() { f.owner("a", 0).mute = true })
		start := time.Now()
		obj, err := c.Get(t.Context(), "b", []byte("a"), ReadOptions{R: One, Timeout: 3 * time.Second})
		if err != nil || string(obj.Value) != "1" || time.Since(start) > 2*time.Second {
			t.Fatalf("get after %v: %q, %v", time.Since(start), obj.Value, err)
		}
		asked := f.owner("a", 0).count(wire.OpQuery)
		wantValue(t, c, "a", "1")
		if f.owner("a", 0).count(wire.OpQuery) != asked {
			t.Fatal("the node that hangs is asked again at once")
		}
	})
}

// The connection breaks after the command ran: a blind write is sent again under
// the same id, any other command is reported.
func TestBrokenConnections(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 3, 1)
		c := f.client()
		put(t, c, "a", "0")
		f.mu.Lock()
		clear(f.ids)
		f.mu.Unlock()
		f.owner("a", 0).set(func() { f.owner("a", 0).drop = true })
		put(t, c, "a", "1")
		f.mu.Lock()
		if len(f.ids) != 1 || slices.Max(slices.Collect(mapValues(f.ids))) != 2 {
			t.Errorf("write ids and how often each ran: %v", f.ids)
		}
		f.mu.Unlock()
		wantValue(t, c, "a", "1")

		for _, n := range f.nodes {
			n.set(func() { n.drop = true })
		}
		_, err := c.Delete(t.Context(), "b", []byte("a"), WriteOptions{})
		if !errors.Is(err, ErrMaybe) {
			t.Fatalf("delete: %v", err)
		}
	})
}

func mapValues(m map[uint64]int) func(func(int) bool) {
	return func(yield func(int) bool) {
		for _, v := range m {
			if !yield(v) {
				return
			}
		}
	}
}

func TestWritesWithoutAnAnswerInTimeAreMaybe(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 1, 1)
		c := f.client()
		put(t, c, "a", "0")
		f.nodes[0].set(func() { f.nodes[0].mute = true })
		err := c.Put(t.Context(), "b", []byte("a"), nil, WriteOptions{Timeout: 20 * time.Millisecond})
		if !errors.Is(err, ErrMaybe) || !errors.Is(err, ErrDeadline) {
			t.Errorf("put: %v", err)
		}
		if e, ok := asError(err); !ok || e.Code != wire.Maybe {
			t.Errorf("put: its code is that of %v", e)
		}
		if _, err := c.Get(t.Context(), "b", []byte("a"), ReadOptions{Timeout: 20 * time.Millisecond}); !errors.Is(err, ErrDeadline) {
			t.Errorf("get: %v", err)
		}
		for range 50 { // who is told that the time is over finds it so
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			_, err := c.Get(ctx, "b", []byte("a"), ReadOptions{})
			if ctx.Err() == nil || !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, ErrDeadline) {
				t.Fatalf("get: %v, its context: %v", err, ctx.Err())
			}
			cancel()
		}
		if !c.view.Load().order[0].usable() {
			t.Error("the node is shunned because callers were in a hurry")
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := c.Get(ctx, "b", []byte("a"), ReadOptions{}); !errors.Is(err, context.Canceled) {
			t.Errorf("get by a caller that has gone: %v", err)
		}
	})
}

// Nobody can be reached: that is unavailable, and nothing was sent.
func TestNobodyAtHome(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 3, 3)
		c := f.client()
		for _, n := range f.nodes {
			n.stop()
		}
		eventually(t, "the client finds its connections broken", func() bool {
			return !slices.ContainsFunc(c.view.Load().order, func(p *peer) bool { l := p.short.link.Load(); return l != nil && !l.broken() })
		})
		_, err := c.Delete(t.Context(), "b", []byte("a"), WriteOptions{Timeout: 100 * time.Millisecond})
		if !errors.Is(err, ErrUnavailable) || errors.Is(err, ErrMaybe) {
			t.Fatalf("delete: %v", err)
		}
	})
}

func TestCommandAndQueryOfAnyService(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 1, 1)
		c := f.client()
		if _, err := c.Query(t.Context(), "nosuch", Call{Bucket: "b", Key: []byte("k")}); !errors.Is(err, &Error{Code: wire.BadRequest}) {
			t.Fatalf("query: %v", err)
		}
		body := codec.AppendCommand(nil, &codec.Command{Op: codec.OpTake})
		if _, err := c.Command(t.Context(), "kv", Call{Bucket: "b", Key: []byte("k"), Body: body}); err != nil {
			t.Fatalf("command: %v", err)
		}
	})
}

func TestOpen(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 1, 1)
		open := func(cluster string, addrs ...string) (*Client, error) {
			return Open(t.Context(), Config{Addrs: addrs, ClusterID: cluster, Dial: f.dial, Logger: slog.New(slog.DiscardHandler)})
		}
		c, err := open(fakeCluster, "dead:1", f.nodes[0].address())
		if err != nil {
			t.Fatalf("with one address of two: %v", err)
		}
		_ = c.Close()
		if _, err := open(""); err == nil {
			t.Error("without an address")
		}
		if _, err := open("other", f.nodes[0].address()); !errors.Is(err, &Error{Code: wire.WrongCluster}) {
			t.Errorf("another cluster: %v", err)
		}
		if _, err := open("", "dead:1"); err == nil {
			t.Error("nobody there")
		}
	})
}

func TestCloseEndsWhatIsUnderWay(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 1, 1)
		c := f.client()
		f.nodes[0].set(func() { f.nodes[0].mute = true })
		errs := make(chan error, 2)
		go func() {
			_, err := c.Get(t.Context(), "b", []byte("a"), ReadOptions{})
			errs <- err
		}()
		go func() { errs <- c.Put(t.Context(), "b", []byte("a"), nil, WriteOptions{}) }()
		eventually(t, "both are sent", func() bool {
			return f.nodes[0].count(wire.OpQuery) == 1 && f.nodes[0].count(wire.OpCommand) == 1
		})
		if err := c.Close(); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if err := <-errs; err == nil || errors.Is(err, ErrNotFound) {
				t.Errorf("a request ends with %v", err)
			}
		}
		if err := c.Put(t.Context(), "b", []byte("a"), nil, WriteOptions{}); !errors.Is(err, ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
		_ = c.Close()
	})
}

func BenchmarkGet(b *testing.B) {
	f := unstarted(&testing.T{}, 1, 1).start()
	c, err := Open(b.Context(), Config{Addrs: []string{f.nodes[0].address()}})
	if err != nil {
		b.Fatal(err)
	}
	defer f.nodes[0].stop()
	defer c.Close()
	key := []byte("a")
	if err := c.Put(b.Context(), "b", key, make([]byte, 100), WriteOptions{}); err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	b.SetParallelism(32)
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if _, err := c.Get(b.Context(), "b", key, ReadOptions{}); err != nil {
				b.Error(err)
				return
			}
		}
	})
}

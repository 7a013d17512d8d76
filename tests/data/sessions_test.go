package data

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// cable connects a client to the nodes that it is not disconnected from.
type cable struct {
	c *cluster

	mu          sync.Mutex
	unreachable []string // addresses
	conns       []net.Conn
}

func (c *cable) dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := c.c.Dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.Contains(c.unreachable, addr) {
		return nil, errors.Join(errors.New("disconnected"), conn.Close())
	}
	c.conns = append(c.conns, conn)
	return conn, nil
}

// disconnect disconnects the client from just these nodes.
func (c *cable) disconnect(nodes ...*node.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unreachable = nil
	for _, n := range nodes {
		c.unreachable = append(c.unreachable, n.Info().Addr)
	}
	for _, conn := range c.conns {
		if slices.Contains(c.unreachable, conn.RemoteAddr().String()) {
			_ = conn.Close()
		}
	}
}

// sessionOnKey is a session that reads the key "k" with R = 1, through a cable.
type sessionOnKey struct {
	*client.Session
	cable
	t         *testing.T
	plain     *client.Client
	key       []byte
	partition ring.Partition
	replicas  []*node.Node
}

var readOne = client.ReadOptions{R: client.One}

// newSessionOnKey begins with the value "old" on all replicas.
func newSessionOnKey(t *testing.T, c *cluster) *sessionOnKey {
	s := &sessionOnKey{cable: cable{c: c}, t: t, key: []byte("k")}
	s.plain, s.partition = c.Client(client.Config{Dial: s.dial}), c.Node(0).Locate("default", s.key)
	s.Session, s.replicas = s.plain.Session(), replicas(c, s.partition)
	noError(t, s.Put(t.Context(), "default", s.key, []byte("old"), client.WriteOptions{PW: client.All}))
	s.want("old", "old")
	return s
}

// want reads outside the session, and within it.
func (s *sessionOnKey) want(outside, within string) {
	s.t.Helper()
	if got, err := s.plain.Get(s.t.Context(), "default", s.key, readOne); err != nil || string(got.Value) != outside {
		s.t.Errorf("one replica says %q, %v; want %q", got.Value, err, outside)
	}
	if got, err := s.Get(s.t.Context(), "default", s.key, readOne); err != nil || string(got.Value) != within {
		s.t.Errorf("the session reads %q, %v; want %q", got.Value, err, within)
	}
}

// seeOnFirstReplica has the session read a value that only the first replica has.
func (s *sessionOnKey) seeOnFirstReplica(value string) {
	s.t.Helper()
	record := codec.AppendEnvelope(nil, &codec.Envelope{Value: []byte(value)})
	plantNewest(s.t, s.replicas[0], codec.Service, s.partition, codec.RecordKey("default", s.key), record)
	s.disconnect(s.replicas[1:]...)
	s.want(value, value)
}

func TestManyKeysAndSessions(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	cfg := node.Config{Buckets: "quorum", Storage: "memory"}
	subStory(t, "batch", 3, cfg, testBatch)
	subStory(t, "a node stops in a batch", 3, cfg, testNodeStopsInABatch)
	subStory(t, "siblings", 3, cfg, testSessionWithSiblings)
	subStory(t, "a replica is behind", 3, cfg, testSessionWithAReplicaBehind)
	subStory(t, "only one replica has what was seen", 3, cfg, func(t *testing.T, c *cluster) {
		s := newSessionOnKey(t, c)
		s.seeOnFirstReplica("newest")
		s.disconnect(s.replicas[0])
		s.want("old", "newest")
	})
	subStory(t, "what was seen is gone", 3, cfg, func(t *testing.T, c *cluster) {
		s := newSessionOnKey(t, c)
		s.seeOnFirstReplica("newest")
		s.disconnect()
		c.Stop(s.replicas[0])
		_, err := s.Get(t.Context(), "default", s.key, readOne)
		wantErr(t, err, client.ErrQuorum)
	})
}

func testSessionWithAReplicaBehind(t *testing.T, c *cluster) {
	s := newSessionOnKey(t, c)
	stuck := make(chan struct{})
	held, release := context.WithCancel(t.Context())
	defer release()
	done := dispatch(t, s.replicas[2], codec.Service, s.partition, &wire.Request{
		Op: wire.OpCommand, Spreader: wire.SpreadFunc(func(_, _ []byte) { close(stuck); <-held.Done() }),
		Call: wire.Call{
			Bucket: "other", Key: keyIn(c.Node(0), "other", s.partition), Flags: wire.CallBlind, ID: 1,
			Body: codec.AppendCommand(nil, &codec.Command{Op: codec.OpPut}),
		},
	})
	<-stuck
	noError(t, s.Put(t.Context(), "default", s.key, []byte("new"), client.WriteOptions{W: client.One}))
	s.disconnect(s.replicas[:2]...)
	s.want("old", "new")
	s.want("old", "new")
	if results, err := s.GetMany(t.Context(), "default", [][]byte{s.key, s.key}, readOne); err != nil || string(results[1].Value) != "new" {
		t.Errorf("%+v, %v", results, err)
	}
	release()
	done()
	time.Sleep(time.Second)
	s.want("new", "new")
}

// batch returns writes of n keys, whose values are value and their number.
func batch(n int, value string) (keys [][]byte, writes []client.Write) {
	for i := range n {
		keys = append(keys, []byte(testcluster.Key(i)))
		writes = append(writes, client.Write{Key: keys[i], Value: fmt.Append(nil, value, i)})
	}
	return keys, writes
}

// putAndGetMany writes a batch and reads it back.
func putAndGetMany(t *testing.T, cl *client.Client, keys [][]byte, writes []client.Write) {
	t.Helper()
	noError(t, cl.PutMany(t.Context(), "default", writes, client.WriteOptions{}))
	results, err := cl.GetMany(t.Context(), "default", keys, client.ReadOptions{})
	noError(t, err)
	for i, w := range writes {
		if r := results[i]; w.Delete != errors.Is(r.Err, client.ErrNotFound) || !w.Delete && !bytes.Equal(r.Value, w.Value) {
			t.Fatalf("%s: %q, %v", w.Key, r.Value, r.Err)
		}
	}
}

func testBatch(t *testing.T, c *cluster) {
	cl := c.Client(client.Config{})
	keys, writes := batch(600, "v") // more than twice what a client has in flight
	putAndGetMany(t, cl, keys, writes)
	for i := range writes {
		writes[i].Delete = i%3 == 0
	}
	putAndGetMany(t, cl, keys, writes)
}

func testNodeStopsInABatch(t *testing.T, c *cluster) {
	n := c.Node(0)
	var stopping sync.WaitGroup
	defer stopping.Wait()
	stop := sync.OnceFunc(func() {
		stopping.Go(func() {
			if err := c.TryStop(n); err != nil {
				t.Error(err)
			}
		})
	})
	cl, _ := tappedClient(c, func(b []byte) {
		if bytes.Contains(b, []byte("during300")) {
			stop()
		}
	})
	for _, value := range []string{"before", "during", "after"} {
		keys, writes := batch(600, value)
		putAndGetMany(t, cl, keys, writes)
	}
	c.AwaitStop(n)
}

// A session sees all its concurrent writes, and each write of a batch has a context of its own.
func testSessionWithSiblings(t *testing.T, c *cluster) {
	setBucket(t, c.Node(0), "default", siblings(true))
	s := c.Client(client.Config{}).Session()
	keys, _ := batch(2, "")
	write := func(value string, seen ...client.Context) {
		t.Helper()
		_, writes := batch(2, value)
		for i := range seen {
			writes[i].Context = seen[i]
		}
		noError(t, s.PutMany(t.Context(), "default", writes, client.WriteOptions{}))
	}
	read := func(want int) (seen []client.Context) {
		t.Helper()
		results, err := s.GetMany(t.Context(), "default", keys, readOne)
		noError(t, err)
		for _, r := range results {
			if n := max(len(r.Siblings), 1); n != want {
				t.Errorf("%d values, want %d", n, want)
			}
			seen = append(seen, r.Context)
		}
		return seen
	}
	write("a")
	write("b")
	seen := read(2)
	write("c")
	write("d", seen...)
	write("e", read(2)...)
	read(1)
}

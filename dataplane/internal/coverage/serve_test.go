package coverage

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/transport"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/outbox"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
)

// connect returns a client's connection to a Server of node x, without buffers below it.
func connect(t *testing.T, x *fakeNode) (net.Conn, *transport.Server) {
	t.Helper()
	s := transport.NewServer(transport.ServerConfig{Identity: transport.Identity{ClusterID: "c1", NodeID: x.id}, Requests: x})
	near, far := net.Pipe()
	s.ServeConn(far)
	hello, err := wire.EncodeHello(&wire.Hello{Versions: [2]int{wire.Version, wire.Version}})
	wantOK(t, err)
	_, err = near.Write(wire.AppendFrame([]byte{wire.ConnClient}, &wire.Header{Kind: wire.KindHello}, hello))
	wantOK(t, err)
	_, err = wire.ReadHello(near, wire.MaxBody)
	wantOK(t, err)
	return near, s
}

func (x *fakeNode) Serve(r *transport.Request) { x.cover.ServeCover(r, r.Service, r.Body) }

// coverClient is a client's connection to node x, without buffers below it, with a
// coverage query under way, and the count of items that replicas have given for it.
func coverClient(t *testing.T, c *fakeCluster, x *fakeNode) (net.Conn, *atomic.Int64, *transport.Server) {
	t.Helper()
	var given atomic.Int64
	for _, n := range c.nodes {
		n.local.coverGate = func(*wire.CoverCall, int) error { given.Add(1); return nil }
	}
	near, s := connect(t, x)
	h := wire.Header{Kind: wire.KindRequest, Op: wire.OpCover, ID: 1, Service: wire.ServiceID(testService)}
	_, err := near.Write(wire.AppendFrame(nil, &h, wire.AppendCoverRequest(nil, &wire.CoverRequest{})))
	wantOK(t, err)
	return near, &given, s
}

// bigCluster has n records of a kilobyte in each of its 8 partitions.
func bigCluster(t *testing.T, n int) *fakeCluster {
	c := newFakeCluster(t, 3, abc("a", "b", "c"), "a", "b", "c", "x")
	value := string(bytes.Repeat([]byte("v"), 1000))
	for _, id := range []ring.NodeID{"a", "b", "c"} {
		for p := range 8 {
			for i := range n {
				c.nodes[id].put(ring.Partition(p), fmt.Sprintf("%d/%05d", p, i), value, 5, false)
			}
		}
	}
	return c
}

// A client that reads nothing stops the replicas after a few chunks; when it reads,
// everything comes.
func TestCoverSlowReaderStopsReplicas(t *testing.T) {
	testenv.Long(t)
	bubble.Run(t, func(t *testing.T) {
		const n = 2000
		c := bigCluster(t, n)
		client, given, s := coverClient(t, c, c.nodes["x"])
		synctest.Wait()
		// Queued and being written, and of each of 2 replicas of 8 partitions a chunk that
		// is being merged, one that is being sent and one that fills.
		const most = 2*(256<<10+2*chunkSize) + 8*2*3*chunkSize
		if held := given.Load() * 1000; held > most || given.Load() == 0 {
			t.Errorf("%d bytes are under way, %d may be", held, most)
		}
		if all := int64(8 * 2 * n); given.Load() > all/2 {
			t.Fatalf("%d items of %d have been given: the test proves nothing", given.Load(), all)
		}
		frames := wire.NewReader(client, wire.MaxBody)
		got := 0
		for {
			f, err := frames.Read()
			wantOK(t, err)
			if f.Kind == wire.KindReply {
				var end wire.CoverEnd
				wantOK(t, json.Unmarshal(f.Body, &end))
				if !end.Complete || got != 8*n {
					t.Errorf("%+v, %d items", end, got)
				}
				break
			}
			_, rest, err := wire.CutCoverPart(f.Body)
			wantOK(t, err)
			for ; len(rest) > 0; got++ {
				_, rest, err = wire.CutItem(rest)
				wantOK(t, err)
			}
		}
		wantOK(t, client.Close())
		wantOK(t, s.Close())
	})
}

// A scan that outlasts stallAfter without filling a chunk is not taken for a stalled one.
func TestCoverLongScanWithFewItems(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := bigCluster(t, 10)
		for _, n := range c.nodes {
			n.local.coverGate = func(*wire.CoverCall, int) error { time.Sleep(stallAfter / 5); return nil }
		}
		items := 0
		res, err := c.nodes["x"].cover.Cover(t.Context(), testService, nil, CoverOptions{}, func(CoverItem) error { items++; return nil })
		if err != nil || !res.Complete || items != 80 {
			t.Errorf("%+v, %d items, %v", res, items, err)
		}
	})
}

// A client that is gone, or has stopped reading for good, sets everything free.
func TestCoverVanishedReader(t *testing.T) {
	testenv.Long(t)
	for _, how := range []string{"closes", "hangs"} {
		bubble.Run(t, func(t *testing.T) {
			c := bigCluster(t, 2000)
			x := c.nodes["x"]
			client, given, s := coverClient(t, c, x)
			synctest.Wait()
			if how == "closes" {
				wantOK(t, client.Close())
			} else {
				time.Sleep(outbox.WriteTimeout)
			}
			synctest.Wait()
			if covers := x.cover.queries.Load(); covers != 0 || given.Load() > 8*2*1000 {
				t.Errorf("client %s: %d queries go on, %d items were given", how, covers, given.Load())
			}
			for _, id := range []ring.NodeID{"a", "b", "c"} {
				if parts := c.nodes[id].cover.parts.Load(); parts != 0 {
					t.Errorf("client %s: node %s still streams %d parts", how, id, parts)
				}
			}
			_ = client.Close()
			wantOK(t, s.Close())
		})
	}
}

func TestClientCover(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		c := newFakeCluster(t, 1, abc("a"), "a")
		c.fill(300, "a")
		conn, s := connect(t, c.nodes["a"])
		defer s.Close()
		ask := func(service uint32, body []byte) (items int, end wire.Frame) {
			h := wire.Header{Kind: wire.KindRequest, Op: wire.OpCover, ID: 7, Service: service, Cluster: wire.ClusterCheck("c1")}
			_, err := conn.Write(wire.AppendFrame(nil, &h, body))
			wantOK(t, err)
			for f := range framesOf(t, conn) {
				if f.Kind == wire.KindReply {
					return items, f
				}
				_, rest, err := wire.CutCoverPart(f.Body)
				for wantOK(t, err); len(rest) > 0; items++ {
					_, rest, err = wire.CutItem(rest)
					wantOK(t, err)
				}
			}
			return items, end
		}
		items, end := ask(wire.ServiceID(testService), wire.AppendCoverRequest(nil, &wire.CoverRequest{Body: []byte("all")}))
		var how wire.CoverEnd
		if err := json.Unmarshal(end.Body, &how); err != nil || end.Code != wire.OK || items != 8*300 || !how.Complete {
			t.Errorf("%d items, %v %+v, %v", items, end.Code, how, err)
		}
		if _, end := ask(1, []byte{0}); end.Code != wire.BadRequest {
			t.Errorf("unknown service: %v", end.Code)
		}
		if _, end := ask(wire.ServiceID(testService), nil); end.Code != wire.BadRequest {
			t.Errorf("no body: %v", end.Code)
		}
		if _, end := ask(wire.ServiceID(testService), []byte{5}); end.Code != wire.QuorumNotMet {
			t.Errorf("r=5: %v", end.Code)
		}
	})
}

// framesOf reads frames until the test has what it wants.
func framesOf(t *testing.T, c net.Conn) func(func(wire.Frame) bool) {
	return func(yield func(wire.Frame) bool) {
		wantOK(t, c.SetReadDeadline(time.Now().Add(20*time.Second)))
		r := bufio.NewReader(c)
		for {
			f, err := wire.ReadFrame(r, wire.MaxBody)
			wantOK(t, err)
			if !yield(f) {
				return
			}
		}
	}
}

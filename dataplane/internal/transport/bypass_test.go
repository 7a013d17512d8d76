package transport

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/vnodes/consensus"
)

const farTrip = 150 * time.Millisecond

// distantPair is the Peers of "a" and the Server of "b", with a link on which a megabyte takes two seconds.
type distantPair struct {
	t     *testing.T
	w     *testNet
	node  *testNode
	peers *Peers
	held  chan *Request // the commands, which are not answered

	mu    sync.Mutex
	conns []*mutedConn // those that "a" has dialled, in order
}

// mutedConn drops what is written once muted is closed.
type mutedConn struct {
	net.Conn
	muted chan struct{}
}

func (c *mutedConn) Write(b []byte) (int, error) {
	select {
	case <-c.muted:
		return len(b), nil
	default:
		return c.Conn.Write(b)
	}
}

func withDistantPair(t *testing.T, story func(t *testing.T, d *distantPair)) {
	simulate(t, func(t *testing.T, w *testNet) {
		d := &distantPair{t: t, w: w, held: make(chan *Request, 16)}
		d.setTrip(farTrip)
		d.node = w.serve(ServerConfig{Requests: d, Identity: Identity{ClusterID: "c1", NodeID: "b", Trust: &Trust{AllowPlain: true}}})
		d.peers = w.peers(PeersConfig{Members: onlyB, Connect: d.connect})
		time.Sleep(2 * time.Second)
		d.wantConnections(2)
		story(t, d)
	})
}

func (d *distantPair) setTrip(trip time.Duration) {
	a, b := d.w.machine("a"), d.w.machine("b")
	link := sim.Link{Delay: trip / 2, Steady: true, Bandwidth: 4 * sim.Mbit}
	d.w.world.SetLink(a, b, link)
	d.w.world.SetLink(b, a, link)
}

func (d *distantPair) Serve(r *Request) {
	if r.Op == wire.OpCommand {
		d.held <- r
		return
	}
	r.Reply(wire.OK, 0, nil)
}

func (d *distantPair) connect(ctx context.Context, addr string) (net.Conn, error) {
	c, err := d.w.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.conns = append(d.conns, &mutedConn{c, make(chan struct{})})
	return d.conns[len(d.conns)-1], nil
}

func (d *distantPair) conn(i int) *mutedConn {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.conns[i]
}

func (d *distantPair) wantConnections(want int) {
	d.t.Helper()
	if got := len(d.node.server.conns.list()); got != want {
		d.t.Fatalf("%d connections, want %d", got, want)
	}
}

// sendLong sends a megabyte.
func (d *distantPair) sendLong() <-chan error {
	return askOf(d.peers, wire.OpEffect, make([]byte, 1e6), time.Minute)
}

// passes reports whether a request is answered without a wait.
func (d *distantPair) passes(h wire.Header, body []byte) bool {
	d.t.Helper()
	began := time.Now()
	_, err := d.peers.Call(soon(d.t), "b", h, body)
	wantOK(d.t, err)
	return time.Since(began) < 2*farTrip
}

// appendOf returns the body of an append with one entry of that size, or of a heartbeat for 0.
func appendOf(size int) []byte {
	q := consensus.Request{Kind: consensus.Append, Term: 1 << 40, Index: 300, LogTerm: 2, Commit: 1 << 20}
	if size > 0 {
		q.Entries = []consensus.Entry{{Term: 1, Data: make([]byte, size)}}
	}
	return q.Encode()
}

func TestWhichRequestsPassALongOne(t *testing.T) {
	logOf := func(service uint32, p uint16) wire.Header {
		return wire.Header{Op: wire.OpConsensus, Service: service, Partition: p}
	}
	for name, c := range map[string]struct {
		h      wire.Header
		body   []byte
		passes bool
	}{
		"a query":                          {wire.Header{Op: wire.OpQuery, Service: 1, Partition: 1}, make([]byte, shortRequest), true},
		"a longer query":                   {wire.Header{Op: wire.OpQuery}, make([]byte, shortRequest+1), false},
		"a heartbeat of the same log":      {logOf(1, 1), appendOf(0), true},
		"an append to the same log":        {logOf(1, 1), appendOf(1), false},
		"an append to another partition":   {logOf(1, 3), appendOf(1), true},
		"an append to another service":     {logOf(2, 1), appendOf(1), true},
		"an append after a held-up append": {logOf(1, 2), appendOf(1), false},
		"a malformed append":               {logOf(1, 1), []byte{1}, true},
	} {
		t.Run(name, func(t *testing.T) {
			withDistantPair(t, func(t *testing.T, d *distantPair) {
				for range 2 { // the second time, the first must have left nothing behind
					d.peers.Send("b", logOf(1, 1), appendOf(1e6), time.Time{}, func(wire.Frame, error) {})
					d.peers.Send("b", logOf(1, 2), appendOf(2*shortRequest), time.Time{}, func(wire.Frame, error) {})
					if got := d.passes(c.h, c.body); got != c.passes {
						t.Errorf("passes: %v", got)
					}
					time.Sleep(5 * time.Second)
				}
			})
		})
	}
}

func TestWritesOfAPartitionKeepTheirOrder(t *testing.T) {
	withDistantPair(t, func(t *testing.T, d *distantPair) {
		d.sendLong()
		if !d.passes(wire.Header{Op: wire.OpEffect, Partition: 1}, nil) || d.passes(wire.Header{Op: wire.OpEffect}, nil) {
			t.Error("just the effect for another partition should pass")
		}
		askOf(d.peers, wire.OpCommand, make([]byte, 1e6), time.Minute)
		askOf(d.peers, wire.OpCommand, nil, time.Minute)
		if len(receive(t, d.held).Body) == 0 {
			t.Error("the short command has passed the long one")
		}
	})
}

func TestBypassTakesNothingWithoutALongRequest(t *testing.T) {
	withDistantPair(t, func(t *testing.T, d *distantPair) {
		wantOK(t, receive(t, d.sendLong()))
		time.Sleep(farTrip) // the ping behind it is answered too
		close(d.conn(1).muted)
		if !d.passes(wire.Header{Op: wire.OpQuery}, nil) {
			t.Error("the query has waited")
		}
	})
}

// A command on the bypass ends as maybe, and runs once. The peer stays up, and the bypass returns.
func TestBypassFailsAlone(t *testing.T) {
	for name, fail := range map[string]func(*mutedConn){
		"broken": func(c *mutedConn) { _ = c.Close() },
		"silent": func(c *mutedConn) { close(c.muted) },
	} {
		t.Run(name, func(t *testing.T) {
			withDistantPair(t, func(t *testing.T, d *distantPair) {
				changed := d.peers.liveness.Changed()
				long, command := d.sendLong(), askOf(d.peers, wire.OpCommand, nil, time.Minute)
				receive(t, d.held)
				fail(d.conn(1))
				wantEnd(t, command, wire.Maybe)
				wantOK(t, receive(t, askOf(d.peers, wire.OpQuery, nil, time.Minute)))
				wantOK(t, receive(t, long))
				time.Sleep(2 * bypassRedial)
				d.sendLong()
				if !d.passes(wire.Header{Op: wire.OpQuery}, nil) {
					t.Error("there is no new bypass")
				}
				select {
				case <-changed:
					t.Error("the peer was marked down")
				case <-d.held:
					t.Error("the command has run twice")
				default:
				}
			})
		})
	}
}

func wantEnd(t *testing.T, end <-chan error, code wire.Code) {
	t.Helper()
	err := receive(t, end)
	if e, ok := errors.AsType[*wire.Error](err); !ok || e.Code != code {
		t.Fatalf("the request has ended with %v, want %v", err, code)
	}
}

// A command that runs must neither be reported as not sent, nor lose its reply, because the other connection has ended.
func TestBypassFinishesAfterTheFirstConnection(t *testing.T) {
	for name, endFirst := range map[string]func(*distantPair){
		"broken":  func(d *distantPair) { _ = d.conn(0).Close() },
		"go-away": func(d *distantPair) { d.node.server.GoAway(time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			withDistantPair(t, func(t *testing.T, d *distantPair) {
				long, command := d.sendLong(), askOf(d.peers, wire.OpCommand, nil, time.Minute)
				r := receive(t, d.held)
				wantOK(t, receive(t, long))
				wantOK(t, d.node.l.Close()) // no new first connection
				endFirst(d)
				time.Sleep(2 * time.Second)
				d.wantConnections(1)
				if d.peers.liveness.Up("b") {
					t.Error("the bypass keeps the peer up")
				}
				r.Reply(wire.OK, 0, nil)
				wantOK(t, receive(t, command))
				time.Sleep(time.Second)
				d.wantConnections(0)
			})
		})
	}
}

// A node does both when a member is removed, which revokes its certificate. No further reply may be believed.
func TestDisconnectClosesBothConnections(t *testing.T) {
	for name, disconnect := range map[string]func(*distantPair){
		"dialler": func(d *distantPair) { d.peers.Disconnect("b") },
		"server":  func(d *distantPair) { d.node.server.Disconnect("a") },
	} {
		t.Run(name, func(t *testing.T) {
			withDistantPair(t, func(t *testing.T, d *distantPair) {
				long, command := d.sendLong(), askOf(d.peers, wire.OpCommand, nil, time.Minute)
				r := receive(t, d.held)
				wantOK(t, d.node.l.Close())
				disconnect(d)
				r.Reply(wire.OK, 0, nil)
				wantEnd(t, command, wire.Maybe)
				wantEnd(t, long, wire.Maybe)
				time.Sleep(5 * time.Second)
				d.wantConnections(0)
			})
		})
	}
}

func TestBypassLastsWhileThePeerIsDistant(t *testing.T) {
	withDistantPair(t, func(_ *testing.T, d *distantPair) {
		d.setTrip(2 * time.Millisecond)
		time.Sleep(5 * time.Second)
		d.wantConnections(1)
		d.setTrip(farTrip)
		time.Sleep(10 * time.Second)
		d.wantConnections(2)
	})
}

func TestNoBypassInOneRoom(t *testing.T) {
	simulate(t, func(t *testing.T, w *testNet) {
		_, p, _ := w.pair(echo)
		for range 5 {
			wantOK(t, receive(t, askOf(p, wire.OpEffect, make([]byte, 1e6), time.Minute)))
			time.Sleep(time.Second)
		}
		if dials := w.dials.Load(); dials != 1 {
			t.Errorf("%d dials", dials)
		}
	})
}

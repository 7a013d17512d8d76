package failures

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/network"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/kv"
)

const regionTrip = 150 * time.Millisecond

// narrowRegions has a rate that stands in for TCP's slow start.
var narrowRegions = sim.ThreeRegions(regionTrip).Limited(5 * sim.Mbit)

// wiretap knows the connections that nodes dial for their requests to each other.
type wiretap struct {
	mu    sync.Mutex // guards conns, and their fields
	conns []*tappedConn
}

type tappedNetwork struct {
	network.Network
	tap *wiretap
}

type tappedConn struct {
	net.Conn
	dialler  *tappedNetwork
	addr     string
	began    bool // something has been written
	closed   bool
	muted    bool // what is written is dropped
	received []byte
}

func (w *wiretap) option(s *testcluster.Spec) {
	s.Tap = func(n network.Network) network.Network { return &tappedNetwork{n, w} }
}

func (n *tappedNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return &tappedConn{Conn: c, dialler: n, addr: addr}, nil
}

func (c *tappedConn) Write(b []byte) (int, error) {
	w := c.dialler.tap
	w.mu.Lock()
	if !c.began && b[0] == wire.ConnPeer {
		w.conns = append(w.conns, c)
	}
	c.began = true
	muted := c.muted
	w.mu.Unlock()
	if muted {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c *tappedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.dialler.tap.mu.Lock()
	defer c.dialler.tap.mu.Unlock()
	c.received = append(c.received, b[:n]...)
	return n, err
}

func (c *tappedConn) Close() error {
	c.dialler.tap.mu.Lock()
	c.closed = true
	c.dialler.tap.mu.Unlock()
	return c.Conn.Close()
}

// eachOpen calls do under the lock for the open connections of one kind, and returns their number.
func (w *wiretap) eachOpen(bypasses bool, do func(*tappedConn)) (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, c := range w.conns {
		isFirst := func(older *tappedConn) bool {
			return older.dialler == c.dialler && older.addr == c.addr && !older.closed
		}
		if !c.closed && slices.ContainsFunc(w.conns[:i], isFirst) == bypasses {
			do(c)
			n++
		}
	}
	return n
}

// consensusReplies counts the replies of replicas so far.
func (w *wiretap) consensusReplies() (taken, refused int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.conns {
		frames := wire.NewReader(bytes.NewReader(c.received), wire.MaxBody)
		for f, err := frames.Read(); err == nil; f, err = frames.Read() {
			var a consensus.Response
			switch {
			case f.Op != wire.OpConsensus:
			case f.Code == wire.OK && a.Parse(f.Body) == nil && a.OK:
				taken++
			default:
				refused++
			}
		}
	}
	return taken, refused
}

// callTimes are the durations of calls.
type callTimes struct {
	mu  sync.Mutex
	all []time.Duration
}

func (c *callTimes) time(t *testing.T, call func() error) {
	began := time.Now()
	if err := call(); err != nil {
		t.Error(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.all = append(c.all, time.Since(began))
}

func (c *callTimes) p99() time.Duration {
	slices.Sort(c.all)
	return c.all[len(c.all)*99/100]
}

// every50ms starts call in a goroutine of its own twenty times a second, until stop.
func every50ms(t *testing.T, call func(i int)) (stop func()) {
	var calls sync.WaitGroup
	stopStarting := repeat(t, 50*time.Millisecond, func(i int) error {
		calls.Go(func() { call(i) })
		return nil
	})
	return func() {
		stopStarting()
		calls.Wait()
	}
}

// One node makes 20 gets and 20 small puts a second, beside values of 1 MB. Only the puts that share a log with such a value
// wait for it. They do not overtake it either, which would make its leader send it again.
func TestSmallCallsPassLargeValues(t *testing.T) {
	const values, size = 4, 1e6
	tap := new(wiretap)
	apart(t, narrowRegions, func(t *testing.T, c *testcluster.Cluster, keys []string) {
		at, ctx := c.Node(0), t.Context()
		var gets, puts, putsBehind callTimes
		var loaded atomic.Int64 // the partition of the newest large value
		takenBefore, refusedBefore := tap.consensusReplies()
		stop := every50ms(t, func(i int) {
			p := i % len(keys)
			times := &puts
			if int64(p) == loaded.Load() {
				times = &putsBehind
			}
			times.time(t, func() error { return at.KV().Put(ctx, bucket, []byte(keys[p]), make([]byte, 100), kv.Options{}) })
		})
		stopGets := every50ms(t, func(i int) {
			gets.time(t, func() error {
				_, err := at.KV().Get(ctx, bucket, []byte(testcluster.Key(-1-i)), kv.Options{})
				if errors.Is(err, kv.ErrNotFound) {
					return nil
				}
				return err
			})
		})
		for i := range values {
			key := fmt.Append(nil, "large", i)
			crossings := 3.0 // to its leader, and to both followers
			if c.Leader(string(key)) == at {
				crossings = 2
			}
			loaded.Store(int64(at.Locate(bucket, key)))
			time.Sleep(4 * regionTrip) // the small puts of that partition so far have ended
			before := bytesSent(c)
			c.Must(at.KV().Put(ctx, bucket, key, make([]byte, size), kv.Options{}))
			time.Sleep(time.Second)
			if copies := float64(bytesSent(c)-before) / size; copies > crossings+0.5 {
				t.Errorf("a value was sent %.1f times, want %v", copies, crossings)
			}
		}
		stop()
		stopGets()
		t.Logf("p99 of gets %v, of puts %v, and of puts behind a large value %v", gets.p99(), puts.p99(), putsBehind.p99())
		if max(gets.p99(), puts.p99()) >= 4*regionTrip {
			t.Error("small calls have waited for large values")
		}
		taken, refused := tap.consensusReplies()
		if taken-takenBefore < len(puts.all) || refused > refusedBefore {
			t.Errorf("followers have taken %d requests, and refused %d", taken-takenBefore, refused-refusedBefore)
		}
	}, tap.option)
}

// All bypasses fail at once while they are in use, and the first connections work.
func TestFailedBypassesCauseNoFailover(t *testing.T) {
	for name, fail := range map[string]func(*tappedConn){
		"broken": func(c *tappedConn) { _ = c.Conn.Close() },
		"silent": func(c *tappedConn) { c.muted = true },
	} {
		t.Run(name, func(t *testing.T) {
			tap := new(wiretap)
			apart(t, narrowRegions, func(t *testing.T, c *testcluster.Cluster, keys []string) {
				at, elections := c.Node(0), totalOf(t, c, electionsWon)
				var firsts []*tappedConn
				tap.eachOpen(false, func(c *tappedConn) { firsts = append(firsts, c) })
				tried, acknowledged := make([]atomic.Int64, len(keys)), make([]atomic.Int64, len(keys))
				stop := every50ms(t, func(i int) {
					p := i % len(keys)
					tried[p].Add(1)
					if _, err := at.KV().Increment(t.Context(), bucket, []byte(keys[p]), 1, kv.Options{}); err == nil {
						acknowledged[p].Add(1)
					}
				})
				var large sync.WaitGroup
				for i := range 2 {
					large.Go(func() {
						if err := at.KV().Put(t.Context(), bucket, fmt.Append(nil, "large", i), make([]byte, 500e3), kv.Options{Timeout: time.Minute}); err != nil {
							t.Error(err)
						}
					})
				}
				time.Sleep(500 * time.Millisecond)
				failed := tap.eachOpen(true, fail)
				large.Wait()
				time.Sleep(3 * time.Second)
				stop()
				if open := tap.eachOpen(true, func(*tappedConn) {}); failed != 6 || open != 6 {
					t.Errorf("%d bypasses have failed, and %d are open again", failed, open)
				}
				kept := 0
				tap.eachOpen(false, func(c *tappedConn) {
					if slices.Contains(firsts, c) {
						kept++
					}
				})
				if n := totalOf(t, c, electionsWon) - elections; n > 0 || kept != 6 {
					t.Errorf("%d elections, and %d first connections have lasted", n, kept)
				}
				for p, key := range keys {
					sum, err := at.KV().Increment(t.Context(), bucket, []byte(key), 0, kv.Options{})
					if err != nil || sum < acknowledged[p].Load() || sum > tried[p].Load() {
						t.Errorf("%d of %d increments were acknowledged, and the sum is %d: %v", acknowledged[p].Load(), tried[p].Load(), sum, err)
					}
				}
			}, tap.option)
		})
	}
}

package node

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// gated is a vnode whose commands on the key "stuck" do not end before until is closed.
type gated struct {
	until chan struct{}
	begun *atomic.Bool
}

func (g gated) Command(tx *vnodes.Tx, cmd []byte) ([]byte, error) {
	if string(tx.Key()) == "stuck" {
		g.begun.Store(true)
		<-g.until
	}
	tx.Put(tx.Key(), cmd)
	return nil, nil
}

func (gated) Query(tx *vnodes.Tx, _ []byte) ([]byte, error) {
	value, _ := tx.Get(tx.Key())
	return value, nil
}

func (gated) Cover(tx *vnodes.Tx, _ []byte, emit func(vnodes.Item) error) (err error) {
	tx.Ascend(nil, func(key []byte, r vnodes.Record) bool {
		err = emit(vnodes.Item{Key: key, Stamp: r.Stamp, Deleted: r.Deleted()})
		return err == nil
	})
	return err
}

// gatedCluster is two nodes with a gated service.
func gatedCluster(t *testing.T) (g gated, nodes []*Node, free func()) {
	t.Helper()
	g = gated{until: make(chan struct{}), begun: new(atomic.Bool)}
	cfg := Config{Replicas: 1, Services: []vnodes.Service{{Name: "gated", N: 1, New: func(ring.Partition) vnodes.Vnode { return g }}}}
	for i := range 2 {
		mine := cfg
		mine.Name = fmt.Sprint("n", i+1)
		if i > 0 {
			mine.Join = []string{nodes[0].Info().Addr}
		}
		nodes = append(nodes, testNode(t, mine))
	}
	settled(t, nodes...)
	free = sync.OnceFunc(func() { close(g.until) })
	t.Cleanup(free) // before the nodes close
	return g, nodes, free
}

// outcomes counts how calls ended.
type outcomes struct {
	mu    sync.Mutex
	codes map[wire.Code]int
}

func (o *outcomes) add(err error) wire.Code {
	code := wire.OK
	if err != nil {
		code = asWireError(err).Code
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.codes == nil {
		o.codes = make(map[wire.Code]int)
	}
	o.codes[code]++
	return code
}

// storm has callers ask for the stuck key, at all nodes, each again when it is answered.
func storm(ctx context.Context, callers int, nodes []*Node, seen *outcomes) *sync.WaitGroup {
	var wg sync.WaitGroup
	for i := range callers {
		wg.Go(func() {
			const off = 250 * time.Millisecond // as a client that is told of an overload backs off
			<-time.After(rand.N(off))          // with jitter: they do not all call in one instant
			pause := time.NewTicker(off)
			defer pause.Stop()
			for ctx.Err() == nil {
				one, cancel := context.WithTimeout(ctx, 2*time.Second)
				_, err := nodes[i%len(nodes)].Command(one, "gated", wire.Call{Key: []byte("stuck")})
				cancel()
				if ctx.Err() == nil {
					seen.add(err)
				}
				<-pause.C
			}
		})
	}
	return &wg
}

// stuckPartition is where the stuck key is.
func stuckPartition(n *Node) ring.Partition {
	return ring.Locate(ring.HashKey("", []byte("stuck")), n.core.Load().meta.Ring().Q())
}

// otherKeys are keys of partitions that the stuck key is not in.
func otherKeys(n *Node) (keys [][]byte) {
	q, stuck := n.core.Load().meta.Ring().Q(), stuckPartition(n)
	for i := 0; len(keys) < 100; i++ {
		key := fmt.Append(nil, "key", i)
		if ring.Locate(ring.HashKey("", key), q) != stuck {
			keys = append(keys, key)
		}
	}
	return keys
}

// A thousand callers want one vnode that does not move: they are refused at once or at
// their deadline, with a code that says so, while everybody else is served, coverage
// queries too; and when it moves again, so is that one.
func TestStuckVnodeIsNobodyElsesBusiness(t *testing.T) {
	g, nodes, free := gatedCluster(t)
	ctx, stop := context.WithCancel(t.Context())
	var seen, others outcomes
	callers := storm(ctx, 1000, nodes, &seen)
	eventually(t, "overload", func() error {
		seen.mu.Lock()
		defer seen.mu.Unlock()
		if seen.codes[wire.Overload] < 1000 {
			return fmt.Errorf("%v", seen.codes)
		}
		return nil
	})
	for i, key := range otherKeys(nodes[0]) {
		n := nodes[i%2]
		_, err := n.Command(t.Context(), "gated", wire.Call{Key: key, Body: []byte("v")})
		if others.add(err) != wire.OK {
			t.Errorf("put %s: %v", key, err)
		}
		if got, err := n.Query(t.Context(), "gated", wire.Call{Key: key}); err != nil || string(got) != "v" {
			t.Errorf("get %s: %q, %v", key, got, err)
		}
	}
	items := 0
	res, err := nodes[0].Cover(t.Context(), "gated", nil, dataplane.CoverOptions{}, func(dataplane.CoverItem) error { items++; return nil })
	// Whoever has stood still meanwhile, as under the race detector, asks the members whether
	// the vnode is still its own before it reads that one again, and its turn does not come.
	whole := res.Complete || slices.Equal(res.Missing, []ring.Partition{stuckPartition(nodes[0])})
	if err != nil || !whole || items != 100 {
		t.Errorf("coverage beside the stuck vnode: %+v, %d items, %v", res, items, err)
	}
	stop()
	callers.Wait()
	for code := range seen.codes {
		if !slices.Contains([]wire.Code{wire.Overload, wire.Maybe, wire.Deadline}, code) {
			t.Errorf("callers are answered %v", seen.codes)
		}
	}
	if !g.begun.Load() {
		t.Error("the vnode has never been stuck")
	}
	free()
	eventually(t, "the vnode moves again", func() error {
		_, err := nodes[1].Command(t.Context(), "gated", wire.Call{Key: []byte("stuck")})
		return err
	})
	t.Logf("%v", seen.codes)
}

// A node that has too many coverage queries under way says so at every door.
func TestDoorsTellOverload(t *testing.T) {
	n := testNode(t, Config{Name: "n1", Replicas: 1})
	mustPut(t, n, "key", "value")
	keys := codec.AppendCover(nil, &codec.Cover{Op: codec.CoverKeys, Bucket: "default"})
	hold := make(chan struct{})
	var covers sync.WaitGroup
	defer covers.Wait()
	defer close(hold)
	var holding atomic.Int32
	for range 64 {
		covers.Go(func() {
			_, err := n.Cover(t.Context(), "kv", keys, dataplane.CoverOptions{}, func(dataplane.CoverItem) error {
				holding.Add(1)
				<-hold
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	eventually(t, "64 queries", func() error {
		if holding.Load() < 64 {
			return errors.New("not yet")
		}
		return nil
	})
	resp, err := http.Get("http://" + n.Info().HTTPAddr + "/v1/kv/default?list=keys")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, _ := bufio.NewReader(resp.Body).ReadString(0)
	if resp.StatusCode != http.StatusServiceUnavailable || resp.Header.Get("Retry-After") == "" || !strings.Contains(body, `"overload"`) {
		t.Errorf("HTTP: %s, %v, %s", resp.Status, resp.Header, body)
	}
	c, err := net.Dial("tcp", n.Info().RESPAddr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Write([]byte("KEYS *\r\n")); err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(c).ReadString('\n'); err != nil || !strings.HasPrefix(line, "-TRYAGAIN") {
		t.Errorf("RESP: %q, %v", line, err)
	}
}

// TestOverloadBench measures what callers of other keys notice of a stuck vnode that a
// thousand callers want: see make bench-overload.
func TestOverloadBench(t *testing.T) {
	length, err := time.ParseDuration(os.Getenv("RINGCORE_BENCH_OVERLOAD"))
	if err != nil {
		t.Skip("RINGCORE_BENCH_OVERLOAD=10s measures")
	}
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // a node's process has room for garbage too, see heap.go of cmd/ringcore
	_, nodes, _ := gatedCluster(t)
	keys := otherKeys(nodes[0])
	without := measure(t, length, nodes, keys)
	ctx, stop := context.WithCancel(t.Context())
	var seen outcomes
	callers := storm(ctx, 1000, nodes, &seen)
	eventually(t, "overload", func() error {
		seen.mu.Lock()
		defer seen.mu.Unlock()
		if seen.codes[wire.Overload] < 1000 {
			return errors.New("not yet")
		}
		return nil
	})
	with := measure(t, length, nodes, keys)
	stop()
	callers.Wait()
	t.Logf("p99 of 16 other callers: %v without, %v with 1,000 callers of a stuck vnode: %.2f times; these: %v",
		without, with, float64(with)/float64(without), seen.codes)
	if with > 2*without && os.Getenv("SOFT") == "" {
		t.Errorf("more than 2 times")
	}
}

// measure is the 99th percentile of the time that puts to keys take.
func measure(t *testing.T, length time.Duration, nodes []*Node, keys [][]byte) time.Duration {
	t.Helper()
	var mu sync.Mutex
	var took []time.Duration
	var wg sync.WaitGroup
	end := time.Now().Add(length)
	for w := range 16 {
		wg.Go(func() {
			for i := w; time.Now().Before(end); i++ {
				begun := time.Now()
				_, err := nodes[i%len(nodes)].Command(t.Context(), "gated", wire.Call{Key: keys[i%len(keys)], Body: []byte("v")})
				if err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				took = append(took, time.Since(begun))
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	slices.Sort(took)
	t.Logf("%d puts, median %v", len(took), took[len(took)/2])
	return took[len(took)*99/100]
}

// A command that nobody waits for any more still has the key and the body that it was given:
// its caller is free to use his memory again.
func TestCommandOutlivesItsCaller(t *testing.T) {
	g, nodes, free := gatedCluster(t)
	n, r, key := nodes[0], nodes[0].core.Load().meta.Ring(), []byte("stuck")
	p := ring.Locate(ring.HashKey("b", key), r.Q())
	if r.Owner(p) != n.core.Load().self.ID {
		n = nodes[1] // what another node runs travels there, and is a copy in any case
	}
	go func() { _, _ = n.Command(t.Context(), "gated", wire.Call{Bucket: "b", Key: key}) }()
	eventually(t, "the vnode is stuck", func() error {
		if !g.begun.Load() {
			return errors.New("not yet")
		}
		return nil
	})
	other, body := []byte("0000"), []byte("old!")
	for i := 0; ring.Locate(ring.HashKey("b", other), r.Q()) != p; i++ {
		copy(other, fmt.Sprintf("%04d", i))
	}
	want := string(other)
	queued := func() (sum int) {
		for _, v := range n.core.Load().vnodes.Vnodes() {
			if v.Service == "gated" && v.Partition == p {
				sum += v.Queue
			}
		}
		return sum
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	before, ended := queued(), make(chan error, 1)
	go func() {
		_, err := n.Command(ctx, "gated", wire.Call{Bucket: "b", Key: other, Body: body})
		ended <- err
	}()
	eventually(t, "the command is queued", func() error {
		if queued() <= before {
			return errors.New("not yet")
		}
		return nil
	})
	cancel()
	if <-ended == nil {
		t.Fatal("the vnode is not stuck")
	}
	copy(other, "zzzz")
	copy(body, "new?")
	free()
	eventually(t, "the command has run", func() error {
		v, err := n.Query(t.Context(), "gated", wire.Call{Bucket: "b", Key: []byte(want)})
		if err == nil && string(v) != "old!" {
			err = fmt.Errorf("it has left %q", v)
		}
		return err
	})
}

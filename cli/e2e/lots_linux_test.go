package e2e

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/serve"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/lots"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/host"
)

// lotsCluster is processes of tools/bench/lots with default settings, and clients of theirs.
type lotsCluster struct {
	*benchNode
	program string
	nodes   []*process
	bare    []string // where the nodes serve a handler that does nothing
	dir     string   // of the nodes' failpoint files; empty for none

	trialLength time.Duration // of callers
}

// startLots starts three nodes with the services of internal/testkit/lots.
func startLots(t *testing.T) *lotsCluster {
	t.Helper()
	return startLotsWithFailpoints(t, "")
}

func startLotsWithFailpoints(t *testing.T, dir string) *lotsCluster {
	t.Helper()
	return startLotsOf(t, testenv.Program(t, "lots", "make soak NAME=lots"), dir)
}

func startLotsOf(t *testing.T, program, dir string) *lotsCluster {
	t.Helper()
	return startLotsNodes(t, program, dir, 3)
}

func startLotsNodes(t *testing.T, program, dir string, nodes int) *lotsCluster {
	t.Helper()
	c := &lotsCluster{benchNode: &benchNode{t: t}, program: program, dir: dir, trialLength: serviceTrial}
	for range nodes {
		c.add()
	}
	awaitHealthy(t, "", c.nodes)
	uses(t, c.node, map[string]int{metadata.DeferredCapability: 2})
	c.connect()
	t.Cleanup(c.disconnect)
	return c
}

// add starts a node, which joins the first.
func (c *lotsCluster) add() {
	c.t.Helper()
	name, bare := fmt.Sprint("n", len(c.bare)+1), freeAddr(c.t)
	p := &process{t: c.t, name: name, spawn: startAs(c.program)}
	p.args = []string{"--name", name, "--data-dir", filepath.Join(c.t.TempDir(), name), "--log-level", "warn", "--listen", bare}
	if c.dir != "" {
		p.env = []string{base.TestEnv + "=1", serve.FailpointEnv + "=file:" + c.failpointFile(name)}
	}
	if c.node == nil {
		c.node = p
	} else {
		p.args = append(p.args, "--join", c.node.addr)
	}
	p.start("--addr", freeAddr(c.t))
	c.t.Cleanup(p.kill)
	p.awaitReady()
	c.nodes, c.bare = append(c.nodes, p), append(c.bare, bare)
}

// failpointFile says what a node does at failpoints. It need not exist.
func (c *lotsCluster) failpointFile(name string) string {
	return filepath.Join(c.dir, name+".failpoints")
}

// all is each for calls that must succeed.
func (c *lotsCluster) all(n int, do func(ctx context.Context, on typed.Caller, i int) error) {
	c.t.Helper()
	if _, err := c.each(c.t.Context(), n, func(ctx context.Context, cl *client.Client, i int) error { return do(ctx, typed.Client(cl), i) }); err != nil {
		c.t.Fatal(err)
	}
}

// deferred counts the calls of both services that are parked, or that are pending.
func (c *lotsCluster) deferred(parked bool) (n int, err error) {
	for _, s := range lots.Services {
		covered, err := c.clients[0].Cover(c.t.Context(), s.Name, host.ListDeferred(parked, nil), client.CoverOptions{R: 1}, func(*client.Item) error { n++; return nil })
		if err != nil || len(covered.Missing) > 0 {
			return 0, errors.Join(err, fmt.Errorf("partitions of %s that have not answered: %v", s.Name, covered.Missing))
		}
	}
	return n, nil
}

// awaitDone waits until no timer or message is pending or parked.
func (c *lotsCluster) awaitDone() {
	c.t.Helper()
	until(c.t, "all timers and messages have run", func() error {
		pending, err1 := c.deferred(false)
		parked, err2 := c.deferred(true)
		if pending+parked > 0 {
			return fmt.Errorf("%d are pending and %d parked", pending, parked)
		}
		return errors.Join(err1, err2)
	})
}

// crash kills nodes, and starts them again three seconds later.
func (c *lotsCluster) crash(nodes ...*process) {
	for _, p := range nodes {
		p.kill()
	}
	time.Sleep(3 * time.Second)
	for _, p := range nodes {
		p.start(p.places()...)
	}
	for _, p := range nodes {
		p.awaitReady()
	}
}

// lotsFaults are what TestSoakLots takes the cluster through.
var lotsFaults = []struct {
	name   string
	strike func(*lotsCluster)
}{
	{"kill -9 of a node", func(c *lotsCluster) { c.crash(c.nodes[1]) }},
	{"a join", (*lotsCluster).add},
	{"kill -9 of all nodes", func(c *lotsCluster) { c.crash(c.nodes...) }},
	{"a leave", func(c *lotsCluster) {
		c.node.ok("cluster", "leave", c.nodes[2].name, "--commit")
		c.nodes = slices.Delete(c.nodes, 2, 3)
	}},
}

// TestSoakLots is make soak NAME=lots. Each fault strikes while lots are opened, closed and credited.
func TestSoakLots(t *testing.T) {
	const longest = 10 * time.Second // that a lot is open
	testenv.Soak(t, "lots")
	share := testenv.Count(t, 100_000) / len(lotsFaults)
	c := startLots(t)
	ends := make([]time.Time, share*len(lotsFaults))
	for round, f := range lotsFaults {
		var opened atomic.Int64
		half, done := make(chan struct{}), make(chan error, 1)
		go func() {
			_, err := c.each(t.Context(), share, func(ctx context.Context, cl *client.Client, i int) error {
				i += round * share
				ends[i] = time.Now().Add(longest * time.Duration(i%1000) / 1000)
				err := openLot(ctx, cl, i, ends[i])
				if opened.Add(1) == int64(share+1)/2 {
					close(half)
				}
				return err
			})
			done <- err
		}()
		select {
		case <-half:
		case <-time.After(2 * time.Minute):
			t.Fatalf("before %s: only %d lots were opened: %v", f.name, opened.Load(), <-done)
		}
		began := time.Now()
		f.strike(c)
		settle(t, c.nodes...)
		settled := time.Now()
		if err := <-done; err != nil {
			t.Fatalf("during %s: %v", f.name, err)
		}
		due := len(slices.DeleteFunc(slices.Clone(ends), func(end time.Time) bool { return end.Before(began) || end.After(settled) }))
		if say("%s: settled after %.1f s, in which %d lots were due", f.name, settled.Sub(began).Seconds(), due); due == 0 {
			t.Errorf("%s has met no timer: open more lots", f.name)
		}
	}
	time.Sleep(time.Until(slices.MaxFunc(ends, time.Time.Compare)))
	c.awaitDone()

	late := make([]time.Duration, len(ends))
	c.all(len(ends), func(ctx context.Context, on typed.Caller, i int) error {
		lot, err1 := lots.Get.Do(ctx, on, strconv.Itoa(i), lots.None{})
		balance, err2 := lots.Balance.Do(ctx, on, strconv.Itoa(i), lots.None{})
		if late[i] = lot.Late; lot.Closings != 1 || lot.Late < 0 || !lot.Ends.Equal(ends[i]) || balance != i+1 {
			return errors.Join(err1, err2, fmt.Errorf("lot %d is %+v, and its seller has %d", i, lot, balance))
		}
		return nil
	})
	slices.Sort(late)
	say("%d lots, each closed and credited once; nothing is pending; lateness: median %v, most %v", len(late), late[len(late)/2], late[len(late)-1])
}

// openLot opens lot i, whose seller has no other.
func openLot(ctx context.Context, cl *client.Client, i int, ends time.Time) error {
	return persist(ctx, func(ctx context.Context) error {
		_, err := lots.Open.Do(ctx, typed.Client(cl), strconv.Itoa(i), lots.Lot{Seller: strconv.Itoa(i), Price: i + 1, Ends: ends})
		return err
	})
}

// persist repeats a call until it succeeds, for up to a minute.
func persist(ctx context.Context, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for ; ; time.Sleep(50 * time.Millisecond) {
		if err := call(ctx); err == nil || ctx.Err() != nil {
			return err
		}
	}
}

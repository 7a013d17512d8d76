package e2e

import (
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/bench"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/workload"
)

// longestStall bounds a call that meets one failed node. Errors and stalls of other kinds are not judged.
var longestStall = map[workload.Kind]time.Duration{
	workload.ExactRegisters:        1500 * time.Millisecond,
	workload.Counters:              1500 * time.Millisecond,
	workload.QuorumRegisters:       1500 * time.Millisecond,
	workload.SwitchingTransactions: 2 * time.Second, // they do not compete for locks
}

// TestSoakFaults is make soak NAME=faults: real processes, TCP and disks meet each fault in turn, under the workloads and
// checks of the simulator. It judges errors and stalls, so it needs an idle machine.
func TestSoakFaults(t *testing.T) {
	testenv.Soak(t, "faults")
	rounds := testenv.Rounds(t, 10)
	only := testenv.Only()
	chosen := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return only != nil && !slices.Contains(only, f.name) })
	if len(chosen) == 0 {
		t.Fatalf("ONLY=%s names no fault of nemesis_linux_test.go", strings.Join(only, ","))
	}
	b := newTestbed(t)
	var servers atomic.Pointer[[]workload.Server]
	servers.Store(new(b.servers()))
	target := workload.Target{Servers: func() []workload.Server { return slices.Clone(*servers.Load()) }, Client: b.client, Dial: b.dial}
	kinds := slices.AppendSeq([]workload.Kind{workload.Lists, workload.Locks, workload.Watcher, workload.Siblings, workload.Listings}, maps.Keys(longestStall))
	seed := 2 * rand.Uint64() // an even one makes the bucket of SwitchingTransactions exact
	load := workload.StartOn(t, target, workload.Options{Seed: seed, Kinds: kinds, Pause: 40 * time.Millisecond})
	for _, f := range slices.Repeat(chosen, rounds) {
		b.victims = nil
		began, stalled, hold := load.Mark(), bench.WatchPauses(), 500*time.Millisecond+rand.N(8*time.Second).Round(time.Millisecond)
		t.Logf("%.1f s: %s for %v, with %d nodes", time.Duration(began).Seconds(), f.name, hold, len(b.nodes()))
		time.Sleep(time.Second)
		heal := f.inject(b, b.victim())
		time.Sleep(hold)
		heal()
		b.awaitHealthy()
		servers.Store(new(b.servers()))
		time.Sleep(time.Second)
		f.judge(t, load.Since(began, func(c *workload.Call) bool { return !slices.Contains(b.victims, c.Node) }), stalled())
	}
	load.Check()
}

// judge checks the calls of a round, in which the test itself has stood still for stalled.
func (f fault) judge(t *testing.T, stats workload.Stats, stalled time.Duration) {
	for kind, bound := range longestStall {
		s := stats[kind]
		t.Logf("  %s: %d calls, the longest %v, errors %v", kind, s.Calls, s.Longest.Round(time.Millisecond), s.Errors)
		if f.kind != outage && len(s.Errors) > 0 {
			t.Errorf("%s: an error while a majority was up: %s", f.name, s.FirstError)
		}
		if f.kind == single && s.Longest > bound+stalled {
			t.Errorf("%s: a stall: %s", f.name, s.Slowest)
		}
	}
}

func (b *testbed) servers() (all []workload.Server) {
	for _, p := range b.nodes() {
		all = append(all, workload.Server{Name: p.name, RESPAddr: p.resp, HTTPAddr: p.http, PID: p.proc.PID()})
	}
	return all
}

// dial connects from the load's place in the network.
func (b *testbed) dial(ctx context.Context, network, addr string) (conn net.Conn, err error) {
	err = b.lan.at(lanClient, func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, network, addr)
		return err
	})
	return conn, err
}

func (b *testbed) client() *client.Client {
	c, err := client.Open(b.t.Context(), client.Config{
		Addrs: []string{b.seats[0].addr}, Logger: slog.New(slog.DiscardHandler),
		Dial: func(ctx context.Context, addr string) (net.Conn, error) { return b.dial(ctx, "tcp", addr) },
	})
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _ = c.Close() })
	return c
}

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/workload"
	"github.com/ringcore/ringcore/testdata/bench/lots"
	"github.com/ringcore/ringcore/typed"
)

// TestSoakResize is make soak-resize: real processes go from 16 to 64 to 256 partitions under transactions, watchers,
// timers and the Go clients of older releases. In the first round no request may fail. In the others nodes are killed.
func TestSoakResize(t *testing.T) {
	rounds := setting(t, "RINGCORE_SOAK_RESIZE", 0)
	if rounds == 0 {
		t.Skip("make soak-resize runs it")
	}
	t.Setenv("RINGCORE_PARTITIONS", "16")
	t.Run("calm", func(t *testing.T) { soakResize(t, false) })
	for range rounds {
		t.Run("kill", func(t *testing.T) { soakResize(t, true) })
	}
}

func soakResize(t *testing.T, kills bool) {
	const records = 50_000
	c := startLots(t)
	each := func(do func(context.Context, *client.Client, int) error) {
		t.Helper()
		if _, err := c.each(t.Context(), records, do); err != nil {
			t.Fatal(err)
		}
	}
	each(func(ctx context.Context, cl *client.Client, i int) error {
		return cl.Put(ctx, benchBucket, benchKey(i), benchRecord(i, 1, 100), client.WriteOptions{})
	})
	load := workload.StartOn(t, c.target(), workload.Options{Seed: rand.Uint64(), Kinds: []workload.Kind{
		workload.ExactRegisters, workload.Counters, workload.Lists, workload.Watcher, workload.QuorumRegisters, workload.Siblings, workload.SwitchingRegisters,
	}, Pause: 60 * time.Millisecond})
	checkLots, checkOlder := c.openLots(), c.startOlderClients(kills)
	for _, partitions := range []int{64, 256} {
		time.Sleep(2 * time.Second)
		began := time.Now()
		c.node.ok("cluster", "set", "partitions", strconv.Itoa(partitions), "--commit")
		if kills {
			victims := [][]*process{{c.nodes[rand.N(len(c.nodes))]}, c.nodes}
			first := rand.N(2)
			time.Sleep(rand.N(300 * time.Millisecond))
			c.crashWhen(func(*admin.ResizeView) bool { return true }, victims[first]...)
			phase := []string{"draining", "paused", "sealed", "switched"}[rand.N(4)]
			c.crashWhen(func(r *admin.ResizeView) bool { return r.Phase == phase }, victims[1-first]...)
		}
		for _, p := range c.nodes {
			until(t, fmt.Sprint(p.name, " has ", partitions, " partitions"), func() error {
				var s admin.StatusView
				if err := p.get("/v1/cluster/status", &s); err != nil || s.Partitions != partitions || !s.Healthy {
					return errors.Join(err, fmt.Errorf("it has %d: %q", s.Partitions, s.Reasons))
				}
				return nil
			})
		}
		settle(t, c.nodes...)
		t.Logf("%d partitions after %.1f s", partitions, time.Since(began).Seconds())
	}
	time.Sleep(5 * time.Second)
	checkOlder()
	for kind, s := range load.Since(0) {
		t.Logf("%s: %d calls, the longest %v, errors %v", kind, s.Calls, s.Longest.Round(time.Millisecond), s.Errors)
		if !kills && len(s.Errors) > 0 {
			t.Errorf("an error without a fault: %s", s.FirstError)
		}
	}
	load.Check()
	checkLots()
	each(func(ctx context.Context, cl *client.Client, i int) error { return c.expect(ctx, cl, i, 1, 100) })
}

// crashWhen kills nodes as soon as the resize is at some point, or has ended.
func (c *lotsCluster) crashWhen(at func(*admin.ResizeView) bool, nodes ...*process) {
	var view admin.TransfersView
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(2 * time.Millisecond) {
		view = admin.TransfersView{}
		if err := c.node.get("/v1/transfers", &view); err == nil && (view.Resize == nil || at(view.Resize)) {
			break
		}
	}
	c.t.Logf("kill -9 of %d nodes; the resize: %+v", len(nodes), view.Resize)
	c.crash(nodes...)
}

func (c *lotsCluster) addrs() (all []string) {
	for _, p := range c.nodes {
		all = append(all, p.addr)
	}
	return all
}

// target is the cluster for a workload. Its nodes keep their ports through restarts.
func (c *lotsCluster) target() workload.Target {
	var servers []workload.Server
	for _, p := range c.nodes {
		servers = append(servers, workload.Server{Name: p.name, RESPAddr: p.resp, HTTPAddr: p.http})
	}
	open := func() *client.Client {
		cl, err := client.Open(c.t.Context(), client.Config{Addrs: c.addrs(), Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			c.t.Fatal(err)
		}
		c.t.Cleanup(func() { _ = cl.Close() })
		return cl
	}
	return workload.Target{Servers: func() []workload.Server { return servers }, Client: open, Dial: new(net.Dialer).DialContext}
}

// openLots opens lots until check is called, which checks that each was closed and credited once.
func (c *lotsCluster) openLots() (check func()) {
	var ends []time.Time
	var opener sync.WaitGroup
	running, stop := context.WithCancel(c.t.Context())
	c.t.Cleanup(opener.Wait)
	opener.Go(func() {
		for ; running.Err() == nil; time.Sleep(5 * time.Millisecond) {
			end := time.Now().Add(rand.N(5 * time.Second))
			if err := openLot(c.t.Context(), c.clients[0], len(ends), end); err != nil {
				c.t.Errorf("open a lot: %v", err)
				return
			}
			ends = append(ends, end)
		}
	})
	return func() {
		stop()
		opener.Wait()
		c.awaitDone()
		c.all(len(ends), func(ctx context.Context, on typed.Caller, i int) error {
			lot, err1 := lots.Get.Do(ctx, on, strconv.Itoa(i), lots.None{})
			balance, err2 := lots.Balance.Do(ctx, on, strconv.Itoa(i), lots.None{})
			if lot.Closings != 1 || lot.Late < 0 || balance != i+1 {
				return errors.Join(err1, err2, fmt.Errorf("lot %d is %+v, and its seller has %d", i, lot, balance))
			}
			return nil
		})
		c.t.Logf("%d lots, each closed and credited once", len(ends))
	}
}

// startOlderClients runs the programs in RINGCORE_OLDER_CLIENTS until check is called.
func (c *lotsCluster) startOlderClients(mayFail bool) (check func()) {
	var checks []func()
	programs := func(pattern string) []string {
		paths, _ := filepath.Glob(filepath.Join(os.Getenv("RINGCORE_OLDER_CLIENTS"), pattern)) // the pattern is valid
		return paths
	}
	for _, path := range programs("ringcore-*") {
		l := startCheck(c.t, c.nodes, startAs(path), "--bucket", filepath.Base(path), "--callers", "8", "--rate", "200")
		checks = append(checks, func() {
			v := l.verdict()
			logVerdict(c.t, v)
			if v.Verdict != "ok" || v.Puts == 0 || v.Gets == 0 || !mayFail && len(v.Errors) > 0 {
				c.t.Errorf("%s: %s with errors %v", filepath.Base(path), v.Verdict, v.Errors)
			}
		})
	}
	for _, path := range programs("transactor-*") {
		var out bytes.Buffer
		cmd := exec.CommandContext(c.t.Context(), path, c.addrs()...)
		cmd.Stdout, cmd.Stderr = &out, &out
		if err := cmd.Start(); err != nil {
			c.t.Fatal(err)
		}
		checks = append(checks, func() {
			var n struct{ SinceGone, Errors int }
			err := errors.Join(cmd.Process.Signal(os.Interrupt), cmd.Wait(), json.Unmarshal(out.Bytes(), &n))
			c.t.Logf("%s: %s", filepath.Base(path), bytes.TrimSpace(out.Bytes()))
			if err != nil || n.SinceGone == 0 || !mayFail && n.Errors > 0 {
				c.t.Errorf("%s has not kept working: %v", filepath.Base(path), err)
			}
		})
	}
	return func() {
		for _, check := range checks {
			check()
		}
	}
}

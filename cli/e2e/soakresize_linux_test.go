package e2e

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
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/lots"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/workload"
	"github.com/ringcore/ringcore/typed"
)

// TestSoakResize is make soak NAME=resize: real processes go from 16 to 64 to 256 partitions under transactions, watchers,
// timers and the Go clients of older releases. In the first round no request may fail. In the others a follower, the
// raft leader and all nodes are killed in the pause, at the seal, and around the switch.
func TestSoakResize(t *testing.T) {
	testenv.Soak(t, "resize")
	rounds := testenv.Rounds(t, 3)
	t.Setenv("RINGCORE_PARTITIONS", "16")
	t.Run("calm", func(t *testing.T) { soakResize(t, false) })
	for range rounds {
		t.Run("kill", func(t *testing.T) { soakResize(t, true) })
	}
}

func soakResize(t *testing.T, kills bool) {
	const records = 50_000
	c := startLotsWithFailpoints(t, t.TempDir())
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
	random, victims := rand.New(rand.NewPCG(rand.Uint64(), 0)), []string{"a follower", "the leader", "all"}
	for i, point := range []wire.Failpoint{wire.ResizePaused, wire.ResizeSealed} {
		partitions := 64 << (2 * i)
		time.Sleep(2 * time.Second)
		began := time.Now()
		c.setFailpoints(c.nodes, noTry)
		c.node.ok("cluster", "set", "partitions", strconv.Itoa(partitions), "--commit")
		if kills {
			for _, who := range victims {
				c.crashAt(point, who)
			}
			c.crashAt(testcluster.Pick(random, []wire.Failpoint{wire.ResizePromised, wire.ResizeReported, wire.ResizeSwitch, wire.ResizeSwitched}), testcluster.Pick(random, victims))
		}
		c.setFailpoints(c.nodes, "")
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

// noTry keeps a resize in the phase of copying.
const noTry = string(wire.ResizeCopied) + "=error@every"

func (c *lotsCluster) setFailpoints(nodes []*process, text string) {
	for _, p := range nodes {
		if err := system.ReplaceFile(c.failpointFile(p.name), []byte(text)); err != nil {
			c.t.Fatal(err)
		}
	}
}

// crashAt lets a try begin, in which a follower, the leader or all nodes get kill -9 at point. It starts them again.
func (c *lotsCluster) crashAt(point wire.Failpoint, who string) {
	var victims []*process
	until(c.t, "raft has a leader, and no try is under way", func() error {
		var s admin.StatusView
		if err := c.node.get("/v1/cluster/status", &s); err != nil || !s.Healthy || s.Transfers.Resize == nil || s.Transfers.Resize.Phase != "copying" {
			return errors.Join(err, fmt.Errorf("%q, %+v", s.Reasons, s.Transfers.Resize))
		}
		leader := s.Members[slices.IndexFunc(s.Members, func(m admin.MemberView) bool { return m.Leader })].Name
		if victims = slices.Clone(c.nodes); who != "all" {
			victims = slices.DeleteFunc(victims, func(p *process) bool { return (p.name == leader) != (who == "the leader") })[:1]
		}
		return nil
	})
	c.setFailpoints(victims, string(point)+"=kill")
	c.setFailpoints(slices.DeleteFunc(slices.Clone(c.nodes), func(p *process) bool { return slices.Contains(victims, p) }), "")
	first := make(chan string, len(victims))
	for _, p := range victims {
		go func(exited <-chan struct{}) { <-exited; first <- p.name }(p.proc.Exited())
	}
	select {
	case name := <-first:
		file := c.failpointFile(name) + ".sprung"
		if sprung, err := os.ReadFile(file); err != nil || !bytes.HasSuffix(sprung, []byte(point+"\n")) {
			c.t.Fatalf("%s has ended, but not at %s: %v", name, point, err)
		}
	case <-time.After(2 * time.Minute):
		c.t.Fatalf("no node has passed %s", point)
	}
	c.t.Logf("kill -9 of %s at %s", who, point)
	c.setFailpoints(c.nodes, noTry)
	c.crash(victims...)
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

// startOlderClients runs the programs of the releases until check is called.
func (c *lotsCluster) startOlderClients(mayFail bool) (check func()) {
	var checks []func()
	for _, path := range testenv.Programs("ringcore-*") {
		l := startCheck(c.t, c.nodes, startAs(path), "--bucket", filepath.Base(path), "--callers", "8", "--rate", "200")
		checks = append(checks, func() {
			v := l.verdict()
			logVerdict(c.t, v)
			if v.Verdict != "ok" || v.Puts == 0 || v.Gets == 0 || !mayFail && len(v.Errors) > 0 {
				c.t.Errorf("%s: %s with errors %v", filepath.Base(path), v.Verdict, v.Errors)
			}
		})
	}
	for _, path := range testenv.Programs("transactor-*") {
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

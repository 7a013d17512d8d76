package main

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
)

func (p *process) readyz() error { return p.get("/readyz", new(json.RawMessage)) }

func (p *process) mustBeUnready(why string) {
	p.t.Helper()
	if err := p.readyz(); err == nil || !strings.Contains(err.Error(), why) {
		p.t.Errorf("/readyz of %s: %v, want 503 with %q", p.name, err, why)
	}
}

// putValues writes count values of size bytes.
func putValues(p *process, count, size int) {
	p.t.Helper()
	for i := range count {
		if status, body, err := kvRequest(p, "PUT", fmt.Sprint("key-", i), strings.Repeat("v", size)); err != nil || status/100 != 2 {
			p.t.Fatalf("put: %d %s %v", status, body, err)
		}
	}
}

// A restarted node is not ready, and the cluster not healthy, until its slots answer reads.
// The other nodes stay ready throughout.
func TestRollingRestartWaitsForSlots(t *testing.T) {
	t.Parallel()
	t.Run("disk, exact", restartWaitsForSnapshots)
	for storage, state := range map[string]string{"disk": "still waiting for hints", "memory": "still catching up"} {
		t.Run(storage, func(t *testing.T) {
			t.Parallel()
			start := func(name string, args ...string) *process {
				return startProcess(t, name, append(args, "--storage", storage)...)
			}
			buckets := map[string]string{"disk": "quorum", "memory": "exact"}[storage] // only quorum buckets have hints
			n1 := start("n1", "--partitions", "8", "--buckets", buckets)
			n2, n3 := start("n2", "--join", n1.addr), start("n3", "--join", n1.addr)
			settle(t, n1, n2, n3)
			throttle := func(rate string) {
				if storage == "memory" {
					n1.ok("transfers", "set", "--rate-out", rate)
					return
				}
				for _, p := range []*process{n1, n2} {
					p.stop()
					p.args = append(p.args, "--hint-rate", rate)
					p.restart()
					until(t, p.name+" is ready", p.readyz)
				}
			}
			throttle("256KiB")
			n3.stop()
			awaitLevel(n1, admin.Degraded)
			putValues(n1, 32, 512<<10)
			if err := n1.readyz(); err != nil {
				t.Errorf("n3 is down, and n1 is not ready: %v", err)
			}

			n3.restart()
			awaitStatus(n1, "n3 is up, and behind", func(s *admin.StatusView) bool {
				return s.Level == admin.Degraded && s.Members[2].Up
			}, "on n3 "+state)
			n3.mustBeUnready("answer no reads yet")
			if err := n2.readyz(); err != nil {
				t.Errorf("n3 is behind, and n2 is not ready: %v", err)
			}

			throttle("64MiB")
			until(t, "n3 is ready", n3.readyz)
			awaitLevel(n1, admin.Healthy)
			n2.stop()
			for i := range 32 {
				if status, _, err := kvRequest(n1, "GET", fmt.Sprint("key-", i), ""); status != 200 {
					t.Fatalf("quorum read after the next node was stopped: %d %v", status, err)
				}
			}
		})
	}
}

// Snapshots have no rate limit that could hold n3 back, so this checks what it has once it is ready.
func restartWaitsForSnapshots(t *testing.T) {
	t.Parallel()
	n1 := startProcess(t, "n1", "--partitions", "8", "--buckets", "exact")
	n2, n3 := startProcess(t, "n2", "--join", n1.addr), startProcess(t, "n3", "--join", n1.addr)
	settle(t, n1, n2, n3)
	n3.stop()
	awaitLevel(n1, admin.Degraded)
	putValues(n1, 32, 512<<10)
	for _, p := range []*process{n1, n2} { // they forget the applied entries
		p.stop()
		p.restart()
		until(t, p.name+" is ready", p.readyz)
	}
	n3.restart()
	until(t, "n3 is ready", n3.readyz)
	n2.kill()
	for i := range 32 {
		var x admin.ExplainView
		err := n3.get(fmt.Sprint("/v1/explain?key=key-", i), &x)
		if err != nil || !slices.ContainsFunc(x.Copies, func(c admin.CopyView) bool { return c.Node == "n3" && c.Found }) {
			t.Fatalf("n3 is ready without key %d: %+v, %v", i, x.Copies, err)
		}
	}
	until(t, "the new leaders are shown", func() error {
		status, _, _ := kvRequest(n1, "GET", "key-0", "")
		out, _, _ := n1.ringcore("cluster", "status")
		out += n1.ok("explain", "key-0") + n1.ok("node", "vnodes", "n1")
		if status != 200 || !regexp.MustCompile(`(?s)LEADS +FAILED-OVER.*leader +n[13], term \d.*serving,leader@\d`).MatchString(out) {
			return fmt.Errorf("read: %d\n%s", status, out)
		}
		return nil
	})
}

// A node that has found no member since its start is not ready; one that has lost them is.
func TestNodeThatFindsNobodyIsNotReady(t *testing.T) {
	t.Parallel()
	nodes := recoverable(t, 3)
	saved(t, nodes...)
	n1 := nodes[0]
	nodes[1].kill()
	nodes[2].kill()
	awaitLevel(n1, admin.Unavailable)
	if err := n1.readyz(); err != nil {
		t.Errorf("the others have died: %v", err)
	}
	n1.stop()
	n1.restart()
	n1.mustBeUnready("--join")
	if out, _, _ := n1.ringcore("cluster", "status"); !strings.Contains(out, "restart n1 with --join") || strings.Contains(out, "force-re") {
		t.Errorf("status:\n%s", out)
	}
	nodes[1].restart()
	until(t, "n1 is ready while n3 is still down", n1.readyz)
}

func TestJSONLogNamesPeers(t *testing.T) {
	t.Parallel()
	n1 := startProcess(t, "n1", "--partitions", "8", "--log-format", "json")
	n2 := startProcess(t, "n2", "--join", n1.addr)
	settle(t, n1, n2)
	n1.ok("node", "resume")
	n1.stop()
	for line := range strings.Lines(n1.said()) {
		if !json.Valid([]byte(line)) || strings.Count(line, `"node":`) > 1 || strings.Count(line, `"time":`) > 1 {
			t.Errorf("not JSON with distinct keys: %s", line)
		}
	}
	if !strings.Contains(n1.said(), `"to":"n2"`) {
		t.Errorf("no handoff to n2 by name:\n%s", n1.said())
	}
}

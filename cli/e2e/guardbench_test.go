//go:build linux

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/bench"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

const (
	guardBound    = 1.15 // times the baseline
	guardBaseline = "../../testdata/bench/baseline.json"
	guardRounds   = 9
)

// baseline is baseline.json. Allocations are the same on every machine. CPU is not, so the commit
// is built and measured again.
type baseline struct {
	Commit string                 `json:"commit"`
	Ops    map[string]allocations `json:"allocations"`
}

// allocations are those of one operation, in the client and three nodes together.
type allocations struct {
	Count float64 `json:"count"`
	Bytes float64 `json:"bytes"`
}

func (a allocations) exceed(base allocations) bool {
	return a.Count > base.Count*guardBound || a.Bytes > base.Bytes*guardBound
}

func TestAllocationsExceed(t *testing.T) {
	for a, want := range map[allocations]bool{{20, 1000}: false, {22.9, 1140}: false, {}: false, {24, 1000}: true, {20, 1300}: true} {
		if got := a.exceed(allocations{20, 1000}); got != want {
			t.Errorf("%+v exceeds: %t", a, got)
		}
	}
}

// TestGuardAllocations is make bench NAME=allocations. A regression shows in every operation, while background work shows in
// some. So it fails only if the lower quartile exceeds the bound in every try.
func TestGuardAllocations(t *testing.T) {
	testenv.Bench(t, "allocations")
	var base baseline
	raw, err := os.ReadFile(guardBaseline)
	if err := errors.Join(err, json.Unmarshal(raw, &base)); err != nil {
		t.Fatal(err)
	}
	for _, op := range guardOps(t) {
		was, is := base.Ops[op.name], op.measure(t, 100)
		for try := 0; try < 30 && is.exceed(was); try++ {
			is = op.measure(t, 100)
		}
		bar(t, !is.exceed(was), "%s: %.0f allocations of %.0f bytes; baseline %.0f of %.0f", op.name, is.Count, is.Bytes, was.Count, was.Bytes)
	}
	if t.Failed() {
		t.Log("if this is intended: make bench NAME=baseline, and commit the baseline")
	}
}

// TestGuardUpdate writes the baseline.
func TestGuardUpdate(t *testing.T) {
	testenv.Bench(t, "baseline")
	if err := exec.Command("git", "diff", "--quiet", "HEAD", "--", ":/*.go").Run(); err != nil {
		t.Fatalf("commit first, since the baseline names a commit: %v", err)
	}
	head, err := exec.Command("git", "rev-parse", "HEAD").Output()
	if err != nil {
		t.Fatal(err)
	}
	base := baseline{strings.TrimSpace(string(head)), map[string]allocations{}}
	for _, op := range guardOps(t) {
		base.Ops[op.name] = op.measure(t, 500)
	}
	raw, err := json.MarshalIndent(base, "", "  ")
	if err == nil {
		err = os.WriteFile(guardBaseline, append(raw, '\n'), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	say("%+v", base)
}

type guardOp struct {
	name string
	do   func(key []byte) error
}

// guardOps starts a cluster. The gets read what the puts before them have written.
func guardOps(t *testing.T) (ops []guardOp) {
	t.Helper()
	inMemory(t)
	c, err := client.Open(t.Context(), client.Config{Addrs: []string{guardNodes(t)}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	value := make([]byte, 100)
	for _, bucket := range []string{"exact", "quorum"} {
		ops = append(ops, guardOp{bucket + " put", func(key []byte) error {
			return c.Put(t.Context(), bucket, key, value, client.WriteOptions{})
		}}, guardOp{bucket + " get", func(key []byte) error {
			_, err := c.Get(t.Context(), bucket, key, client.ReadOptions{})
			return err
		}})
	}
	return ops
}

// measure returns the lower quartile of the allocations during single operations. There is one caller and one key, because
// batches and the heartbeats of active partitions depend on timing.
func (op guardOp) measure(t *testing.T, n int) allocations {
	t.Helper()
	var counts, bytes []uint64
	key := []byte("key")
	for range n {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if op.do(key) != nil { // leaders may change on a busy machine
			until(t, op.name+" succeeds", func() error { return op.do(key) })
		}
		runtime.ReadMemStats(&after)
		counts, bytes = append(counts, after.Mallocs-before.Mallocs), append(bytes, after.TotalAlloc-before.TotalAlloc)
	}
	slices.Sort(counts)
	slices.Sort(bytes)
	return allocations{float64(counts[n/4]), float64(bytes[n/4])}
}

// guardNodes opens three nodes in this process, and returns the address of one.
func guardNodes(t *testing.T) (addr string) {
	t.Helper()
	dir := t.TempDir()
	var all []*process // as settle wants it
	for i := range 3 {
		name := fmt.Sprint("n", i+1)
		cfg := ringcore.Config{
			Dir: filepath.Join(dir, name), Name: name, Addr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", HTTPAddr: "127.0.0.1:0", RESPAddr: "off",
			DiskLow: "0", DiskCritical: "0", OneMachine: true, Logger: slog.New(slog.DiscardHandler),
		}
		if i > 0 {
			cfg.Join = []string{addr}
		}
		n, err := ringcore.Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { n.Close() })
		if err := n.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			addr = n.Info().Addr
		}
		all = append(all, &process{t: t, name: name, http: n.Info().HTTPAddr})
	}
	settle(t, all...)
	all[0].ok("bucket", "set", "quorum", "exact=false")
	return addr
}

// inMemory puts the test's files in memory if there is room: the disk is not measured.
func inMemory(t *testing.T) {
	t.Helper()
	const memory, room = "/dev/shm", 2 << 30
	if free, _, err := (vfs.OS{}).Space(memory); err == nil && free > room {
		t.Setenv("TMPDIR", memory)
	}
}

// TestGuardCPU is make bench NAME=cpu: the baseline's commit and this one alternate, with default buckets.
func TestGuardCPU(t *testing.T) {
	older := testenv.Program(t, "ringcore-*", "make bench NAME=cpu")
	present, err := exec.LookPath("ringcore")
	if err != nil {
		t.Fatal(err)
	}
	inMemory(t)
	binaries := [2]string{older, present}
	clusters := [2][]*process{mixedNodes(t, 3, older, "GOMAXPROCS=1"), mixedNodes(t, 3, present, "GOMAXPROCS=1")}
	for _, op := range []string{"put", "get"} {
		var ratios []float64
		for round := 0; round < guardRounds || round < 3*guardRounds && median(ratios) > guardBound; round++ {
			var cost [2]float64
			for i := range cost {
				side := (i + round) % 2
				cost[side] = guardCost(t, binaries[side], clusters[side], op, round > 0)
			}
			ratios = append(ratios, cost[1]/cost[0])
		}
		bar(t, median(ratios) <= guardBound, "%s: CPU %.2f times the baseline's, the median of %.2f", op, median(ratios), ratios)
	}
}

// guardCost is the CPU, in seconds, that a million operations take of nodes and their client.
func guardCost(t *testing.T, binary string, nodes []*process, op string, filled bool) float64 {
	t.Helper()
	var pids []string
	for _, p := range nodes {
		pids = append(pids, strconv.Itoa(p.proc.PID()))
	}
	out, err := exec.Command(binary, "bench", "--json", "--addr", nodes[0].addr, "--pids", strings.Join(pids, ","),
		"--callers=64", "--duration=500ms", "--keys=20000", "--op", op, fmt.Sprint("--no-fill=", filled)).Output()
	var r struct{ Runs []bench.Run }
	if err := errors.Join(err, json.Unmarshal(out, &r)); err != nil || len(r.Runs) != 1 || r.Runs[0].Errors > 0 {
		t.Fatalf("%s bench: %s: %v", binary, out, err)
	}
	return r.Runs[0].ClientCPU + r.Runs[0].ServerCPU
}

func median(v []float64) float64 {
	v = slices.Sorted(slices.Values(v))
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2
}

//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/client/load"
)

const (
	guardBar      = 1.15 // times what it was
	guardBaseline = "../../testdata/bench/baseline.json"
	guardCallers  = 64
	guardKeys     = 20_000
	guardRounds   = 9
	guardSlice    = time.Second / 2 // of one measurement
	guardLeast    = 500             // operations in one
	guardTries    = 3               // a cost that is real is there each time
)

// guardFigures is what an operation costs the client and the three nodes together.
type guardFigures struct {
	CPU    float64 // to what it costs with the baseline's commit
	Allocs float64
}

// baseline is baseline.json. Allocations are the same everywhere; what an operation takes of
// a processor hangs on which one it is, so for that the commit is built and measured again.
type baseline struct {
	Commit string             `json:"commit"`
	Allocs map[string]float64 `json:"allocations"`
}

// guardOp is an operation that is guarded, N=3.
type guardOp struct {
	name, op string
	r        client.Quorum
}

var guardOps = []guardOp{{"put", "put", 1}, {"get R=1", "get", 1}, {"get R=2", "get", 2}}

// TestGuardBench compares what operations cost with the committed baseline, see make bench-guard.
func TestGuardBench(t *testing.T) {
	older := os.Getenv("RINGCORE_OLDER")
	if older == "" {
		t.Skip("make bench-guard builds another binary and runs this")
	}
	raw, err := os.ReadFile(guardBaseline)
	if err != nil {
		t.Fatal(err)
	}
	var base baseline
	if err := json.Unmarshal(raw, &base); err != nil {
		t.Fatalf("%s: %v", guardBaseline, err)
	}
	was, best := map[string]guardFigures{}, map[string]guardFigures{}
	for name, n := range base.Allocs {
		was[name] = guardFigures{CPU: 1, Allocs: n}
	}
	inMemory(t)
	allocs, sides := guardAllocs(t), [2][]*process{mixedNodes(t, 3, older, "GOMAXPROCS=1"), mixedNodes(t, 3, "", "GOMAXPROCS=1")}
	for try := 0; try < guardTries && (try == 0 || len(guardWorse(was, best)) > 0); try++ {
		for name, cpu := range guardCPU(t, [2]string{older, ""}, sides) {
			if try > 0 {
				cpu = min(cpu, best[name].CPU)
			}
			best[name] = guardFigures{CPU: cpu, Allocs: allocs[name]}
		}
	}
	worse := guardWorse(was, best)
	for _, op := range guardOps {
		is := best[op.name]
		bar(t, !slices.ContainsFunc(worse, func(w string) bool { return strings.HasPrefix(w, op.name+": ") }),
			"%s: CPU %.2f times that of %.8s; %.1f allocations, were %.1f; bar %.2f times", op.name, is.CPU, base.Commit, is.Allocs, was[op.name].Allocs, guardBar)
	}
	for _, w := range worse {
		say("%s", w)
	}
	if was, is := base.Allocs["put"], best["put"].Allocs; len(worse) == 0 && is < was/guardBar {
		say("puts are cheaper than the baseline says: make bench-guard UPDATE=1, and commit it")
	}
}

// TestGuardBaseline writes the baseline anew, with the present commit.
func TestGuardBaseline(t *testing.T) {
	if os.Getenv("RINGCORE_GUARD_UPDATE") == "" {
		t.Skip("make bench-guard UPDATE=1 runs it")
	}
	if err := exec.Command("git", "diff", "--quiet", "HEAD", "--", ":/*.go").Run(); err != nil {
		t.Fatalf("commit first, since the baseline names a commit: %v", err)
	}
	head, err := exec.Command("git", "rev-parse", "HEAD").Output()
	if err != nil {
		t.Fatal(err)
	}
	inMemory(t)
	raw, err := json.MarshalIndent(baseline{strings.TrimSpace(string(head)), guardAllocs(t)}, "", "  ")
	if err == nil {
		err = os.WriteFile(guardBaseline, append(raw, '\n'), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	say("%s: %s", filepath.Base(guardBaseline), raw)
}

// guardWorse is what is beyond the bar, in words. An allocation more or less in a hundred
// operations is none.
func guardWorse(baseline, now map[string]guardFigures) []string {
	var worse []string
	for name, was := range baseline {
		is, ok := now[name]
		if !ok {
			worse = append(worse, name+": the baseline has it, and it is not measured")
			continue
		}
		for _, f := range []struct {
			what    string
			is, was float64
		}{{"CPU", is.CPU, was.CPU}, {"allocations", is.Allocs, was.Allocs}} {
			if f.is > f.was*guardBar+0.01 {
				worse = append(worse, fmt.Sprintf("%s: %s: %.2f, was %.2f: %.2f times", name, f.what, f.is, f.was, f.is/f.was))
			}
		}
	}
	for name := range now {
		if _, ok := baseline[name]; !ok {
			worse = append(worse, name+": the baseline does not have it: make bench-guard UPDATE=1")
		}
	}
	slices.Sort(worse)
	return worse
}

// guardNodes opens three nodes in this process, and returns the address of one.
func guardNodes(t *testing.T) (addr string) {
	t.Helper()
	dir := t.TempDir()
	var all []*process // as settle wants it
	for i := range 3 {
		name := fmt.Sprint("n", i+1)
		cfg := ringcore.Config{
			Buckets: "quorum",
			Dir:     filepath.Join(dir, name), Name: name, Addr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", HTTPAddr: "127.0.0.1:0", RESPAddr: "off",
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
	return addr
}

// inMemory has what the test keeps lie in memory, if there is room: the disk is not what is measured.
func inMemory(t *testing.T) {
	t.Helper()
	const memory, room = "/dev/shm", 2 << 30
	var s syscall.Statfs_t
	if err := syscall.Statfs(memory, &s); err == nil && int64(s.Bavail)*s.Bsize > room {
		t.Setenv("TMPDIR", memory)
	}
}

// guardAllocs is how many allocations each operation makes, client and nodes in one process.
func guardAllocs(t *testing.T) map[string]float64 {
	t.Helper()
	c, err := client.Open(t.Context(), client.Config{Addrs: []string{guardNodes(t)}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	allocs := map[string]float64{}
	for _, op := range guardOps {
		l := load.Load{Op: op.op, Callers: guardCallers, Duration: guardSlice, Keys: guardKeys, Sizes: load.Size(100), Target: load.Target{
			Put: func(ctx context.Context, _ int, key, value []byte) error {
				return c.Put(ctx, benchBucket, key, value, client.WriteOptions{})
			},
			Get: func(ctx context.Context, _ int, key []byte) error {
				_, err := c.Get(ctx, benchBucket, key, client.ReadOptions{R: op.r})
				return err
			},
		}}
		if op.op == "put" {
			if err := l.Fill(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		var all []float64
		for range guardRounds {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			res := l.Run(t.Context())
			runtime.ReadMemStats(&after)
			if res.Errors > 0 || res.Latency.Total() < guardLeast {
				t.Fatalf("%d operations, %d errors, for example: %v", res.Latency.Total(), res.Errors, res.Last)
			}
			all = append(all, float64(after.Mallocs-before.Mallocs)/float64(res.Latency.Total()))
		}
		allocs[op.name] = middle(all)
	}
	return allocs
}

// guardCPU is what each operation costs the nodes and the client of the second binary, to what
// it costs those of the first: both are measured in turns, and the median of the quotients counts.
func guardCPU(t *testing.T, binaries [2]string, sides [2][]*process) map[string]float64 {
	t.Helper()
	rounds := map[string][]float64{}
	for round := range guardRounds {
		for _, op := range guardOps {
			var cost [2]float64
			for i := range sides {
				side := (i + round) % 2
				cost[side] = guardCost(t, binaries[side], sides[side], op, round > 0)
			}
			if round > 0 { // before, the keys were written
				rounds[op.name] = append(rounds[op.name], cost[1]/cost[0])
			}
		}
	}
	medians := map[string]float64{}
	for name, all := range rounds {
		medians[name] = middle(all)
		say("%s: CPU %.2f times what it was: %.2f", name, medians[name], all)
	}
	return medians
}

// guardCost is the CPU, in seconds, that a million operations take of nodes and their client.
func guardCost(t *testing.T, binary string, nodes []*process, op guardOp, filled bool) float64 {
	t.Helper()
	var addrs, pids []string
	for _, p := range nodes {
		addrs, pids = append(addrs, p.addr), append(pids, strconv.Itoa(p.cmd.Process.Pid))
	}
	cmd := exec.Command("ringcore", "bench", "--json", "--addr", strings.Join(addrs, ","), "--pids", strings.Join(pids, ","),
		"--callers", strconv.Itoa(guardCallers), "--duration", guardSlice.String(), "--keys", strconv.Itoa(guardKeys),
		"--op", op.op, "--read-quorum", strconv.Itoa(int(op.r)), fmt.Sprint("--no-fill=", filled))
	if binary != "" {
		cmd.Path = binary
	}
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v", cmd.Args, err)
	}
	var res struct {
		Runs []struct {
			Ops    int
			Errors int
			Client float64 `json:"client_cpu_s_per_million"`
			Server float64 `json:"server_cpu_s_per_million"`
		}
	}
	if err := json.Unmarshal(out, &res); err != nil || len(res.Runs) != 1 || res.Runs[0].Errors > 0 || res.Runs[0].Ops < guardLeast {
		t.Fatalf("%v: %s: %v", cmd.Args, out, err)
	}
	return res.Runs[0].Client + res.Runs[0].Server
}

func median[T any](all []T, of func(T) float64) float64 {
	var v []float64
	for _, f := range all {
		v = append(v, of(f))
	}
	return middle(v)
}

// middle is the median of v.
func middle(v []float64) float64 {
	v = slices.Sorted(slices.Values(v))
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2
}

package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/bench"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// TestExactBench is make bench NAME=exact. An exact and a quorum bucket of one cluster alternate, so that
// both meet the same machine.
func TestExactBench(t *testing.T) {
	testenv.Bench(t, "exact")
	length := testenv.Length(t, time.Second).String()
	n := startThree(t, "", "--buckets", "exact")
	n[0].ok("bucket", "set", "quorum", "exact=false")
	pids := fmt.Sprintf("%d,%d,%d", n[0].proc.PID(), n[1].proc.PID(), n[2].proc.PID())
	measure := func(bucket, op, callers string) bench.Run {
		args := []string{"bench", "--json", "--addr", n[0].addr, "--pids", pids, "--bucket", bucket, "--op", op, "--callers", callers, "--duration", length, "--keys", "10000"}
		if bucket == "quorum" {
			args = append(args, "--read-quorum", "one")
		}
		var r struct{ Runs []bench.Run }
		out := n[0].ok(args...)
		if err := json.Unmarshal([]byte(out), &r); err != nil || r.Runs[0].Errors > 0 || r.Runs[0].ServerCPU == 0 {
			t.Fatalf("%s: %v", out, err)
		}
		return r.Runs[0]
	}
	fmt.Println("exact to quorum (gets: R=1), medians of nine pairs; CPU is of three nodes and the client\nop  callers   CPU   p50  exact ops/s")
	for _, c := range []struct {
		op, callers string
		bound       float64
	}{{"put", "1", 1.2}, {"put", "64", 1.2}, {"put", "256", 1.2}, {"get", "1", 1.1}, {"get", "64", 1.1}} {
		var cpu, latency, rate []float64
		for i := range 9 {
			runs := make(map[string]bench.Run)
			for _, bucket := range []string{"quorum", "exact", "quorum"}[i%2:][:2] {
				runs[bucket] = measure(bucket, c.op, c.callers)
			}
			e, q := runs["exact"], runs["quorum"]
			cpu, latency, rate = append(cpu, (e.ServerCPU+e.ClientCPU)/(q.ServerCPU+q.ClientCPU)), append(latency, e.P50/q.P50), append(rate, e.Rate)
		}
		middle := func(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }
		fmt.Printf("%s %7s %5.2f %5.2f %12.0f\n", c.op, c.callers, middle(cpu), middle(latency), middle(rate))
		if max(middle(cpu), middle(latency)) > c.bound {
			t.Errorf("%s with %s callers costs more than %.1f times as much in an exact bucket", c.op, c.callers, c.bound)
		}
	}
}

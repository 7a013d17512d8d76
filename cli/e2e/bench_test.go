package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/bench"
	"github.com/ringcore/ringcore/client/load"
)

// benchKey is the key of record i.
func benchKey(i int) []byte { return load.Key(i) }

// TestBenchCompare: what is worse beyond the bound is an exit code of its own, better and
// noise are not; files that are no results, or have nothing in common, are wrong usage.
func TestBenchCompare(t *testing.T) {
	dir := t.TempDir()
	write := func(name string, v any) string {
		b, ok := v.([]byte)
		if !ok {
			var err error
			if b, err = json.Marshal(v); err != nil {
				t.Fatal(err)
			}
		}
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	put := bench.Run{Op: "put", Callers: 64, Ops: 1000, Rate: 1000, P50: 1, P99: 4, ClientCPU: 10, ServerCPU: 20}
	changed := func(change func(*bench.Run)) bench.Result {
		r := put
		change(&r)
		return bench.Result{Workload: &bench.Workload{Keys: 10, ValueSize: "100"}, Runs: []bench.Run{r}}
	}
	baseline := write("baseline", changed(func(*bench.Run) {}))
	for name, c := range map[string]struct {
		after any
		args  []string
		code  int
		says  string
	}{
		"same":       {changed(func(*bench.Run) {}), nil, 0, "1.00"},
		"noise":      {changed(func(r *bench.Run) { r.Rate = 900; r.P99 = 4.5 }), nil, 0, "0.90"},
		"better":     {changed(func(r *bench.Run) { r.Rate = 9000; r.ServerCPU = 1 }), nil, 0, "9.00"},
		"slower":     {changed(func(r *bench.Run) { r.Rate = 800 }), nil, 3, "OPS/S is 0.80"},
		"bound":      {changed(func(r *bench.Run) { r.Rate = 800 }), []string{"--worse", "30%"}, 0, "0.80"},
		"a fraction": {changed(func(r *bench.Run) { r.Rate = 800 }), []string{"--worse", "0.3"}, 0, "0.80"},
		"later":      {changed(func(r *bench.Run) { r.P99 = 5 }), nil, 3, "P99 is 1.25"},
		"dearer":     {changed(func(r *bench.Run) { r.ServerCPU = 30 }), nil, 3, "SERVER-CPU is 1.50"},
		"dear only":  {changed(func(r *bench.Run) { r.Rate = 500; r.P99 = 9 }), []string{"--judge", "client-cpu,server-cpu"}, 0, "0.50"},
		"failing":    {changed(func(r *bench.Run) { r.Errors = 100 }), nil, 3, "errors"},
		"unmeasured": {changed(func(r *bench.Run) { r.ServerCPU = 0 }), nil, 0, "-"},
		"other keys": {bench.Result{Workload: &bench.Workload{Keys: 11}, Runs: []bench.Run{put}}, nil, 0, "different workloads"},
		"other runs": {changed(func(r *bench.Run) { r.Callers = 1 }), nil, 2, "no run in common"},
		"more runs":  {bench.Result{Runs: []bench.Run{put, {Op: "get", Callers: 1, Ops: 1, Rate: 1}}}, nil, 0, "get, 1 callers: only in"},
		"no JSON":    {[]byte("OP CALLERS"), nil, 2, "no result of bench"},
		"no result":  {[]byte(`{"active":[]}`), nil, 2, "no result of bench"},
		"no bound":   {changed(func(*bench.Run) {}), []string{"--worse", "much"}, 2, "15%"},
		"no column":  {changed(func(*bench.Run) {}), []string{"--judge", "beauty"}, 2, "beauty"},
	} {
		var out, errOut strings.Builder
		code := runWith(t.Context(), append([]string{"bench", "compare", baseline, write(name, c.after)}, c.args...), base.Streams{Out: &out, Err: &errOut}, func(string) string { return "" })
		if code != c.code || !strings.Contains(out.String()+errOut.String(), c.says) {
			t.Errorf("%s: exit %d, want %d and %q\n%s%s", name, code, c.code, c.says, out.String(), errOut.String())
		}
	}
	var out, errOut strings.Builder
	if code := runWith(t.Context(), []string{"bench", "compare", baseline, filepath.Join(dir, "none")}, base.Streams{Out: &out, Err: &errOut}, os.Getenv); code != base.ExitUsage {
		t.Errorf("a file that is not there: exit %d: %s", code, errOut.String())
	}
	out.Reset()
	if code := runWith(t.Context(), []string{"bench", "compare", "-o", "json", baseline, write("slow", changed(func(r *bench.Run) { r.Rate = 500 }))}, base.Streams{Out: &out, Err: &errOut}, os.Getenv); code != base.ExitUnhealthy {
		t.Errorf("JSON: exit %d", code)
	}
	var told struct {
		Worse bool
		Runs  []struct {
			Op     string
			Ratios map[string]float64
		}
	}
	if err := json.Unmarshal([]byte(out.String()), &told); err != nil || !told.Worse || len(told.Runs) != 1 || told.Runs[0].Ratios["ops"] != 0.5 {
		t.Errorf("%v: %s", err, out.String())
	}
}

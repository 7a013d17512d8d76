package bench

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/client/load"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// The runs of a ramp: rates if there are some, else callers, and none twice.
func TestRamp(t *testing.T) {
	type run struct {
		callers int
		rate    float64
	}
	for _, c := range []struct {
		f    benchFlags
		want []run
	}{
		{benchFlags{callers: []int{1, 64}, ramp: 1}, []run{{1, 0}, {64, 0}}},
		{benchFlags{callers: []int{3, 10}, ramp: 4}, []run{{1, 0}, {2, 0}, {3, 0}, {3, 0}, {5, 0}, {8, 0}, {10, 0}}},
		{benchFlags{callers: []int{8}, rates: []float64{100, 300}, ramp: 2}, []run{{8, 50}, {8, 100}, {8, 150}, {8, 300}}},
		{benchFlags{callers: []int{8}, rates: []float64{0, 10}, ramp: 1}, []run{{8, 0}, {8, 10}}},
	} {
		var got []run
		for _, l := range c.f.loads() {
			got = append(got, run{l.Callers, l.Rate})
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%v in %v, ramp %d: %v, want %v", c.f.callers, c.f.rates, c.f.ramp, got, c.want)
		}
	}
}

// A run that is no terminal's says every 10 seconds how it goes, one that is draws a line
// every second; in JSON nothing is said.
func TestProgressLine(t *testing.T) {
	var last load.Result
	for range 100 {
		last.Latency.Record(2 * time.Millisecond)
	}
	last.Errors = 3
	if got, want := progressLine(10*time.Second, time.Minute, 2*time.Second, &last), "10s of 1m0s: 50/s, p50 2.000 ms, p99 2.000 ms, longest 2.000 ms, 3 errors"; got != want {
		t.Errorf("%q\nwant %q", got, want)
	}
	bubble.Run(t, func(t *testing.T) {
		var said strings.Builder
		a := &app{&base.App{Streams: base.Streams{Err: &said}}}
		l := &load.Load{Op: "get", Callers: 2, Duration: 25 * time.Second, Keys: 1, Rate: 100, Target: load.Target{Get: func(context.Context, int, []byte) error { return nil }}}
		end := a.watch(l)
		l.Run(t.Context())
		end()
		lines := strings.Split(strings.TrimSuffix(said.String(), "\n"), "\n")
		if len(lines) != 2 || !strings.HasPrefix(lines[0], "10s of 25s: 100/s") || !strings.HasPrefix(lines[1], "20s of 25s: 100/s") {
			t.Errorf("%q", lines)
		}
	})
}

// What is shown adds up.
func TestPrintHistogram(t *testing.T) {
	var out strings.Builder
	if err := printHistogram(&out, []latencyBucket{{0.0005, 1}, {0.9, 1}, {1.02, 97}, {900, 1}}); err != nil {
		t.Fatal(err)
	}
	want := []string{"0.001 ms 1 1.000% #", "1.024 ms 98 99.000% " + strings.Repeat("#", 50), "1048.576 ms 1 100.000% #"}
	var got []string
	for _, line := range strings.Split(strings.TrimSpace(out.String()), "\n")[1:] {
		got = append(got, strings.Join(strings.Fields(line), " "))
	}
	if !slices.Equal(got, want) {
		t.Errorf("%q\nwant %q", got, want)
	}
}

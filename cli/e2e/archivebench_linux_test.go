package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/cli/internal/bench"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// TestArchiveBench is make bench NAME=archive. Two clusters of three nodes alternate, so that both meet the same machine.
// One of them is archived into a directory.
func TestArchiveBench(t *testing.T) {
	testenv.Bench(t, "archive")
	length := testenv.Length(t, 4*time.Second).String()
	pairs, dir := testenv.Rounds(t, 7), filepath.Join(t.TempDir(), "archive")
	plain, archived := startThree(t, "", "--log-level", "warn"), startThree(t, "", "--log-level", "warn")
	archived = append(archived, archived[0].background("backup", dir, "--follow"))
	awaitArchived := func() {
		for now := time.Now(); ; system.Sleep(t.Context(), 50*time.Millisecond) {
			if view := standbyOf(archived[0]); view.Archive != nil && view.Archive.Stored.After(now) {
				return
			} else if time.Since(now) > time.Minute {
				t.Fatalf("the archive stays at %+v", view.Archive)
			}
		}
	}
	// CPU includes the rounds that follow a trial.
	trial := func(all []*process, args ...string) (rate, cpuPerPut float64) {
		var r struct{ Runs []bench.Run }
		before := cpuOf(t, all...)
		out := all[0].ok(append([]string{"bench", "--json", "--addr", all[0].addr, "--op", "put", "--callers", "256", "--keys", "1000000", "--duration", length}, args...)...)
		if err := json.Unmarshal([]byte(out), &r); err != nil || r.Runs[0].Errors > 0 {
			t.Fatalf("%s: %v", out, err)
		}
		if len(all) > len(plain) {
			awaitArchived()
		}
		return r.Runs[0].Rate, (cpuOf(t, all...) - before).Seconds() / float64(r.Runs[0].Ops)
	}
	awaitArchived()
	t.Run("cost", func(t *testing.T) {
		var rates, cpus []float64
		for i := range pairs {
			var rate, cpu [2]float64
			for _, side := range []int{i % 2, 1 - i%2} {
				rate[side], cpu[side] = trial([][]*process{plain, archived}[side])
			}
			say("puts/s: %.0f without the archive, %.0f with it; CPU per put: %.1f and %.1f µs", rate[0], rate[1], cpu[0]*1e6, cpu[1]*1e6)
			rates, cpus = append(rates, rate[1]/rate[0]), append(cpus, cpu[1]/cpu[0])
		}
		middle := func(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }
		bar(t, middle(rates) >= 0.85, "puts/s with the archive to without: %.2f, and CPU per put: %.2f; bar 0.85", middle(rates), middle(cpus))
	})

	each, _ := time.ParseDuration(length) // bench has taken it
	t.Run("lag", func(t *testing.T) {
		full, _ := trial(plain)
		began, half := time.Now(), full/2
		rate, _ := trial(archived, "--rate", strconv.Itoa(int(half)), "--duration", (3 * each).String())
		lag := worstLag(t, dir, began)
		bar(t, rate > 0.95*half && lag < 3*time.Second, "at %.0f puts/s, half of full load, the archive was at most %s behind; bar 3s", rate, round(lag))
	})

	t.Run("rest", func(t *testing.T) {
		system.Sleep(t.Context(), 3*time.Second)
		rest := 16 * each
		files, bytes := sizeOfDir(t, dir)
		busy, idle := cpuOf(t, archived...), cpuOf(t, plain...)
		system.Sleep(t.Context(), rest)
		moreFiles, moreBytes := sizeOfDir(t, dir)
		busy, idle = cpuOf(t, archived...)-busy, cpuOf(t, plain...)-idle
		bar(t, moreFiles-files <= int(rest/archive.Heartbeat)+1 && moreBytes-bytes < 8<<10, "at rest for %s: %d files of %s; %s of CPU, and %s without the archive",
			rest, moreFiles-files, base.Size(moreBytes-bytes), round(busy), round(idle))
	})
}

// worstLag is the greatest age that the archive's newest segment has reached since began, while changes waited.
func worstLag(t *testing.T, dir string, began time.Time) (worst time.Duration) {
	a, err := archive.Open(t.Context(), store.Dir(dir))
	if err != nil {
		t.Fatal(err)
	}
	names, _ := filepath.Glob(filepath.Join(dir, "log", "*", "*.seg"))
	newest := began
	for _, name := range names {
		n, _ := strconv.ParseUint(strings.TrimSuffix(filepath.Base(name), ".seg"), 10, 64)
		h, err := a.Head(t.Context(), n)
		info, statErr := os.Stat(name)
		if err != nil || statErr != nil {
			t.Fatal(err, statErr)
		}
		if h.Begun.After(began) && h.Records > 0 {
			worst, newest = max(worst, info.ModTime().Sub(newest)), h.Begun
		}
	}
	if worst == 0 {
		t.Fatal("the load has left no segment")
	}
	return worst
}

func sizeOfDir(t *testing.T, dir string) (files int, bytes int64) {
	for file, err := range store.Dir(dir).List(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		files, bytes = files+1, bytes+file.Size
	}
	return files, bytes
}

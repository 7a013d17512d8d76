package testenv

import (
	"flag"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"testing"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// shortRace reports whether this is make race without LONG=1.
func shortRace() bool { return raceDetector && os.Getenv("RINGCORE_TEST_LONG") == "" }

// SlowUnderRace leaves a test out of make race, unless LONG=1. It is for slow tests whose code
// is sequential, or runs under the race detector in shorter tests. Other jobs still run it.
func SlowUnderRace(t *testing.T) {
	t.Helper()
	if shortRace() {
		t.Skip("slow under the race detector: make race LONG=1 runs it")
	}
}

// NeedsPools leaves a test out under the race detector, which has sync.Pool drop items at random. It is for tests that count
// allocations closely.
func NeedsPools(t *testing.T) {
	t.Helper()
	if raceDetector {
		t.Skip("sync.Pool drops items under the race detector: make test-all runs it")
	}
}

// RunSimulations is the TestMain of a package of simulations. The short suite leaves such a package out.
func RunSimulations(m *testing.M) {
	flag.Parse()
	if testing.Short() {
		return
	}
	TuneForSimulations()
	m.Run()
}

// TuneForSimulations gives the process one processor and more heap, which saves simulations a third of their CPU time;
// go test runs several packages at once. The race detector goes by what is synchronized, not by what overlaps.
// The flag -cpu, which make shake varies, overrides the processors.
func TuneForSimulations() {
	if !Benchmarking() && os.Getenv("RINGCORE_TEST_LONG") == "" {
		runtime.GOMAXPROCS(1)
		debug.SetGCPercent(Size(400, 200))
	}
}

// Size returns the size of a test's input: underRace in make race without LONG=1, else full.
func Size(full, underRace int) int {
	if shortRace() {
		return underRace
	}
	return full
}

// TempDir is t.TempDir for tests that sync often but simulate their crashes, or have none.
// The directory is in $RINGCORE_TEST_TMPFS if that is set, as by make test and make race.
func TempDir(t testing.TB) string {
	t.Helper()
	return tempDirIn(t, os.Getenv("RINGCORE_TEST_TMPFS"))
}

// MemoryDir is TempDir for simulations: nothing in it is synced. It takes /dev/shm by itself if the variable is unset and
// 2 GB are free there.
func MemoryDir(t testing.TB) string {
	t.Helper()
	tmpfs, set := os.LookupEnv("RINGCORE_TEST_TMPFS")
	if free, _, err := (vfs.OS{}).Space("/dev/shm"); !set && err == nil && free > 2e9 {
		tmpfs = "/dev/shm"
	}
	dir := tempDirIn(t, tmpfs)
	t.Cleanup(system.MarkScratch(dir))
	return dir
}

func tempDirIn(t testing.TB, tmpfs string) string {
	t.Helper()
	if tmpfs == "" {
		return t.TempDir()
	}
	root, _ := roots.LoadOrStore(t, sync.OnceValues(func() (string, error) {
		root, err := os.MkdirTemp(tmpfs, "ringcore-test-") //nolint:usetesting // t.TempDir cannot choose the file system
		t.Cleanup(func() {
			roots.Delete(t)
			if err := os.RemoveAll(root); err != nil {
				t.Error(err)
			}
		})
		return root, err
	}))
	dir, err := root.(func() (string, error))()
	if err == nil {
		dir, err = os.MkdirTemp(dir, "") //nolint:usetesting // t.TempDir cannot choose the file system
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// roots maps each test to a function that returns the parent of its directories. As with
// t.TempDir, they are removed together, after all cleanups registered since the first was made.
var roots sync.Map

package cost

import (
	"net/http"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/units"
)

// counts are those of one unit of work.
type counts struct {
	// commits and records are for a unit that is alone in the cluster, with all that it leaves to be done later.
	commits, records int
	// allocations are for one among many, in the client, three nodes and the simulator together.
	allocations int
}

// budgets are today's counts. Lower one when a change saves work. Raise one only with the reason in the commit.
// An answer may arrive before its question's receipt, which then needs a commit of its own. The budgets allow for that.
var budgets = []struct {
	load string
	counts
}{
	{"put", counts{1, 1, 18}},
	{"command", counts{1, 1, 35}},
	{"http", counts{1, 1, 162}},
	{"message", counts{3, 10, 124}},
	{"ask", counts{5, 19, 187}},
	{"task", counts{2, 5, 81}},
	{"run", counts{4, 24, 632}},
	{"run+removal", counts{5, 29, 670}},
	{"run-calls", counts{11, 57, 1061}},
	{"run-hot", counts{11, 57, 857}},
	{"update-1k", counts{1, 1, 50}},
	{"update-once", counts{1, 5, 82}},
	{"update-index", counts{1, 1, 67}},
	{"update-reindex", counts{4, 18, 284}},
	{"update-10k", counts{1, 1, 72}},
}

// allocationSlack is in percent. The size of batches, and so the allocations, vary with the order of goroutines.
const allocationSlack = 2

// backgroundSlack is in allocations for each unit. A trial meets more or fewer heartbeats, whatever its load.
const backgroundSlack = 4

// TestCounts is part of make bench NAME=allocations.
func TestCounts(t *testing.T) {
	testenv.Bench(t, "allocations")
	for _, budget := range budgets {
		t.Run(budget.load, func(t *testing.T) {
			var got counts
			got.commits, got.records = countWrites(t, budget.load)
			got.allocations = countAllocations(t, budget.load)
			t.Logf("%+v", got)
			if got.exceed(budget.counts) {
				t.Errorf("the budget is %+v", budget.counts)
			}
		})
	}
}

func (c counts) exceed(budget counts) bool {
	allowed := budget.allocations*(100+allocationSlack)/100 + backgroundSlack
	return c.commits > budget.commits || c.records > budget.records || c.allocations > allowed
}

// countWrites returns the medians of single units. A few have both their keys in one partition, or are the first between two.
func countWrites(t *testing.T, load string) (commits, records int) {
	var written writeCounter
	var allCommits, allRecords []int
	simulate(t, load, 1, &written, func(w *work) {
		w.do(max(w.load.Warm, 100*min(w.load.Adds, 1), 1))
		for range 9 {
			written.commits.Store(0)
			written.records.Store(0)
			w.do(1)
			allCommits = append(allCommits, int(written.commits.Load()))
			allRecords = append(allRecords, int(written.records.Load()))
		}
	})
	return median(allCommits), median(allRecords)
}

// unitsOfEach returns how many units each caller does in a trial. Those of a quick load are more, so that the cluster's own
// allocations hide less.
func unitsOfEach(load string) int {
	if load == "update-reindex" || strings.HasPrefix(load, "run") {
		return 8
	}
	return 32
}

// countAllocations returns the median of several trials, less what the cluster allocates at rest.
func countAllocations(t *testing.T, load string) int {
	const callers = 32
	// With one processor, goroutines run in nearly the same order each time, and so form the same batches.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	each := unitsOfEach(load)
	var trials []int
	simulate(t, load, callers, nil, func(w *work) {
		if w.load.Adds > 0 {
			w.do(each) // enough for all pairs of these few partitions to meet
		} else {
			w.do(max(w.load.Warm, 1))
		}
		for range 3 {
			atRest := allocationsOf(func() { w.do(0) })
			atWork := allocationsOf(func() { w.do(each) })
			trials = append(trials, (atWork-atRest)/(callers*each))
		}
	})
	return median(trials)
}

func allocationsOf(f func()) int {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection would empty the pools
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.Mallocs - before.Mallocs)
}

func median(all []int) int { return slices.Sorted(slices.Values(all))[len(all)/2] }

// work is a load on a cluster.
type work struct {
	t       *testing.T
	load    units.Load
	callers int
	done    int // units
}

// settling is the virtual time in which a unit's deferred work ends. That includes the removal of a run.
const settling = 3 * time.Second

// do has each caller do n units, and lets their deferred work end.
func (w *work) do(n int) {
	var callers sync.WaitGroup
	for caller := range w.callers {
		callers.Go(func() {
			for range n {
				if err := w.load.Unit(caller); err != nil {
					w.t.Error(err)
				}
			}
		})
	}
	callers.Wait()
	w.done += n * w.callers
	time.Sleep(settling)
}

// simulate calls measure with a new cluster, and then checks that all of the work was done. The witness may be nil.
func simulate(t *testing.T, load string, callers int, witness contain.Witness, measure func(*work)) {
	cfg := node.Config{Partitions: 8, Services: units.Services()}
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		driver := units.Driver{Client: c.Client(client.Config{}), Web: c.HTTP()}
		driver.Web.Transport.(*http.Transport).MaxIdleConnsPerHost = callers
		for _, n := range c.Nodes() {
			driver.URLs = append(driver.URLs, "http://"+n.Info().HTTPAddr)
		}
		w := &work{t: t, load: driver.Load(load, callers), callers: callers}
		measure(w)
		c.Must(driver.CheckTotal(w.done * w.load.Adds))
		if w.load.Drained != nil {
			c.Must(w.load.Drained())
		}
	}, func(spec *testcluster.Spec) { spec.Witness = witness })
}

// writeCounter is a contain.Witness.
type writeCounter struct{ commits, records atomic.Int64 }

func (*writeCounter) CommandRan(contain.Name) func() { return nil }
func (*writeCounter) TaskRan(contain.Name) bool      { return false }

func (c *writeCounter) Wrote(records int) {
	c.commits.Add(1)
	c.records.Add(int64(records))
}

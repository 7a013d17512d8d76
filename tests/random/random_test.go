package random

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/workload"
)

// runLength is the virtual time after which a run begins no more episodes.
var runLength = time.Duration(testenv.Size(300, 40)) * time.Second

// runLimit leaves room for the longest episode, and for the checks at the end.
const runLimit = time.Hour

// kindsPerRun is how many of the workloads a seed chooses.
const kindsPerRun = 4

// The mean time between two bursts of a workload: around a fault or an operation, and otherwise.
const (
	busy  = 150 * time.Millisecond
	quiet = 8 * time.Second
)

// TestRandom runs testenv.Seed and the next one. make soak NAME=sim runs many, each in a process of its own. Its
// ONLY limits the episodes to those of some names, and its COUNT their number.
func TestRandom(t *testing.T) {
	testenv.Slow(t)
	seeds := uint64(testenv.Size(2, 1))
	if testenv.Soaking() {
		seeds = 1
	}
	first := testenv.Seed(t)
	for seed := first; seed < first+seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			runSeed(t, seed)
		})
	}
}

// run is one seed's cluster, and what the test knows of it.
type run struct {
	*disturbance.Stage

	t     *testing.T
	c     *testcluster.Cluster
	rand  *rand.Rand
	load  *workload.Load
	kinds []workload.Kind
	relay relay
	jobs  []*jobOrder
	hauls []int64 // their numbers

	bookings []string // their kinds

	credits credits
	library library
	ballast ballast

	single  bool     // some data has one replica, or had during this episode
	backups []backup // a chain, oldest first
}

func runSeed(t *testing.T, seed uint64) {
	most := testenv.Count(t, 1000)
	random := rand.New(rand.NewPCG(seed, 1))
	cfg := node.Config{
		Partitions:   testcluster.Pick(random, []int{8, 8, 16, 32}),
		Replicas:     testcluster.Pick(random, []int{1, 2, 3, 3, 3, 3, 3, 5}),
		Buckets:      testcluster.Pick(random, []string{"exact", "quorum"}),
		NoLeases:     random.IntN(4) == 0,
		CompareEvery: testcluster.Pick(random, []time.Duration{0, time.Minute}),
		HandlerLimit: handlerLimit,
		Services:     services(),
	}
	nodes := max(cfg.Replicas, testcluster.Pick(random, []int{3, 3, 3, 4, 5}))
	off, secure := fastpath.Random(random), random.IntN(8) == 0
	memtables := []int64{0, 0, 512 << 10}[seed%3] // small ones fill up on a throttled disk
	surroundings := []testcluster.Option{func(s *testcluster.Spec) { s.Off, s.Secure, s.MemtableBytes = off, secure, memtables }}
	thresholds := drawTuning(seed)
	surroundings = append(surroundings, func(s *testcluster.Spec) { s.Tuning = thresholds })
	surroundings = append(surroundings, func(s *testcluster.Spec) { s.RaftSnapshotAfter = []uint64{0, 32}[testenv.Seed(t)%2] })
	program := &disturbance.Program{SwitchingBucket: workload.SwitchingBucket}
	surroundings = append(surroundings, keepingCommittedEntries(t), program.Option)
	if g := drawGeography(seed); g.Far > 0 {
		surroundings = append(surroundings, testcluster.In(g), testcluster.Zoned)
	}
	testcluster.Simulation{Seed: seed, Limit: runLimit}.Run(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) {
		c.Logf("%d nodes, %d partitions, %d replicas, %s buckets, no leases: %v, anti-entropy every %v, TLS: %v, fast paths off: %v",
			nodes, cfg.Partitions, cfg.Replicas, cfg.Buckets, cfg.NoLeases, cfg.CompareEvery, secure, off)
		c.Logf("storage: %+v", thresholds)
		formed := time.Now()
		r := &run{Stage: disturbance.NewStage(t, c, random, program), t: t, c: c, rand: random}
		r.SkipsCommitCheck = true
		for _, i := range random.Perm(len(workload.Kinds))[:kindsPerRun] {
			r.kinds = append(r.kinds, workload.Kinds[i])
		}
		c.Logf("load: %v", r.kinds)
		r.setUpProbes()
		r.loadBallast(seed)
		r.load = workload.Start(t, c, workload.Options{Seed: seed, Kinds: r.kinds, Pause: busy})
		defer r.load.Stop()
		defer r.library.stopReading()
		r.converge()
		for n := 0; n < most && time.Since(formed) < runLength && !t.Failed() && r.episode(); n++ {
			r.converge()
		}
		r.load.Check()
		r.wantBallast(r.running(), r.ballast.versions)
		r.wantCreditsKept()
		r.wantHauled(0)
		r.wantRelayed()
		r.wantJobsEnded()
		r.wantBooked()
		r.wantWatched()
		r.wantLibraryInOrder()
		r.wantAnswered()
		r.wantNothingPending()
		r.wantRestored()
		t.Cleanup(func() { time.Sleep(watchmanHangs) })
		t.Logf("simulated %.0f s", c.World().Elapsed().Seconds())
	}, surroundings...)
}

// episode runs a random episode on a healthy cluster, and reports whether one was possible.
func (r *run) episode() bool {
	only := testenv.Only()
	var e episode
	var total float64
	for _, choice := range slices.Concat(episodes, races, tableEpisodes()) {
		wanted := only == nil || slices.Contains(only, choice.name)
		if !wanted || choice.possible != nil && !choice.possible(r) {
			continue
		}
		total += choice.weight
		if r.rand.Float64()*total < choice.weight { // so each is kept in proportion to its weight
			e = choice
		}
	}
	if total == 0 {
		return false
	}
	r.c.Logf("EPISODE %s", e.name)
	r.single = r.LeastReplicas() == 1
	r.load.SetPause(busy)
	r.shiftBallast()
	r.bookSoon()
	r.beginHauls(1)
	r.shelveSoon()
	r.kickSoon()
	r.beginJobsSoon()
	r.sleep(200*time.Millisecond, time.Second)
	e.run(r)
	return true
}

func (r *run) sleep(low, high time.Duration) { time.Sleep(testcluster.Between(r.rand, low, high)) }

// hold lets a state last, under much load at first and at the end.
func (r *run) hold(d time.Duration) {
	const first, last = 3 * time.Second, 500 * time.Millisecond
	r.load.SetPause(busy)
	time.Sleep(min(d, first))
	if d > first+last {
		r.load.SetPause(max(quiet, d/20))
		time.Sleep(d - first - last)
		r.load.SetPause(busy)
		time.Sleep(last)
	}
}

// holdBriefly is hold for some seconds.
func (r *run) holdBriefly() {
	r.hold(testcluster.Between(r.rand, 300*time.Millisecond, 40*time.Second))
}

// member returns a random member, which may be down.
func (r *run) member() *node.Node { return testcluster.Pick(r.rand, r.Members()) }

// running returns a random member that runs; nil if none does.
func (r *run) running() *node.Node {
	if nodes := r.Serving(); len(nodes) > 0 {
		return testcluster.Pick(r.rand, nodes)
	}
	return nil
}

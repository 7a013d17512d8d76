package sites

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// size is that of a random run.
type size struct {
	nodes, partitions [2]int // of the two sites
	faults            int    // in each of the run's three phases
	restores          int
}

// TestRandomSites runs a load through a switch-over, the way back and a disaster, under faults at both sites and with
// all commands killed at random steps. make soak NAME=sites runs a long form with many seeds.
func TestRandomSites(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	z := size{[2]int{3, 3}, [2]int{16, 8}, 1, 1}
	if testenv.Soaking() {
		z = size{[2]int{3, 5}, [2]int{16, 64}, 4, 3}
	}
	simulate(t, z.nodes[0], withShops(z.partitions[0]), func(t *testing.T, a *site) {
		bubble.SetLimit(t, time.Hour) // for its long form
		began, r := time.Now(), rand.New(rand.NewPCG(a.Seed, 0))
		defer func() { t.Logf("simulated %.0f s", time.Since(began).Seconds()) }()
		cfg := withShops(z.partitions[1])
		if r.IntN(3) == 0 {
			cfg.Services[0].N = 1
		}
		b, l := a.another(z.nodes[1], cfg), newLoad(a)
		lives := func() func() int { // mostly short, but some outlast a base
			r := rand.New(rand.NewPCG(r.Uint64(), 0))
			return func() int { return 1 + r.IntN(30<<(2*r.IntN(3))) }
		}
		archivers := []*process{a.start(backUp, lives())}
		a.archive()

		primary, standby := a, b
		for phase := range 3 {
			l.start(primary, 250*time.Millisecond)
			importer := standby.start(follow, lives())
			for range z.faults {
				strike(r, primary, standby)
			}
			standby.awaitImported(primary)
			if phase == 0 {
				archivers = append(archivers, b.start(backUp, lives())) // it waits for the promotion
			}
			if phase < 2 {
				_, err := primary.BackupClient().Demote(t.Context())
				for tries := 0; err != nil && tries < 5; tries++ { // the archiver may be killed too often for one try
					_, err = primary.BackupClient().Demote(t.Context())
				}
				primary.Must(err)
				standby.Must(standby.start(promote(admin.PromoteRequest{}), eachStep()).wait())
				l.stop()
				importer.stop()
				l.check(standby, time.Now())
				primary, standby = standby, primary
				continue
			}
			time.Sleep(testcluster.Between(r, time.Millisecond, 3*time.Second))
			primary.destroy()
			l.stop()
			if r.IntN(2) == 0 && cfg.Services[0].N == 0 {
				standby.Kill(testcluster.Pick(r, standby.Nodes()))
			}
			standby.Must(standby.start(promote(afterDisaster), eachStep()).wait())
			importer.stop()
		}
		for _, p := range archivers {
			p.stop()
		}
		last, err := a.archive().Last(t.Context())
		for err == nil && !last.Takeover { // the promoted cluster may have gone on
			last, err = a.archive().Head(t.Context(), last.Number-1)
		}
		a.Must(err)
		l.check(standby, last.Begun)
		standby.destroy()

		for range z.restores {
			plan, err := a.archive().Plan(t.Context(), last.Base.Time.Add(time.Duration(r.Float64()*float64(last.Fixed.Sub(last.Base.Time)))))
			a.Must(err)
			c := a.another(1, withShops(8<<r.IntN(3)))
			c.Must(c.start(restorePlan(plan), lives()).wait())
			l.check(c, plan.To.Begun)
			c.destroy()
		}
	})
}

// strike begins a fault at each site, and ends them after a while.
func strike(r *rand.Rand, sites ...*site) {
	var before [][]*node.Node
	for _, s := range sites {
		before = append(before, s.Nodes())
		disturbance.Inject(s.Cluster, r, testcluster.Pick(r, disturbance.NodeFaults()))
		time.Sleep(testcluster.Between(r, 200*time.Millisecond, 5*time.Second))
	}
	for _, s := range sites { // Recover heals all sites, but must first see the failed disks of each
		for _, n := range s.Nodes() {
			if s.Machine(n).Disk().Fault != nil {
				s.Crash(n)
			}
		}
	}
	for i, s := range sites {
		s.Recover(before[i]...)
	}
	for _, s := range sites {
		s.Settle()
	}
}

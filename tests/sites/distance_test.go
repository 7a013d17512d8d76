package sites

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

var geographies = map[string]sim.Geography{
	"70":    sim.ThreeRegions(70 * time.Millisecond),
	"150":   sim.ThreeRegions(150 * time.Millisecond),
	"300":   sim.ThreeRegions(300 * time.Millisecond),
	"2-150": sim.TwoNearOneFar(150 * time.Millisecond),
}

// distant is a site of three nodes, each in its own zone, under traffic.
type distant struct {
	*site
	cfg     node.Config
	trip    time.Duration // the longest
	traffic *traffic
	holds   []*holdLog // of each node
}

// TestAcrossRegions runs some operations in one geography. make soak NAME=distance runs all in each,
// with TLS and more traffic.
func TestAcrossRegions(t *testing.T) {
	testenv.Slow(t)
	for _, story := range []struct {
		name, usual string
		run         func(*distant)
	}{
		{"backup", "300", (*distant).backUpAndRestore},
		{"standby", "150", (*distant).followAndSwitchOver},
		{"members", "", (*distant).joinAndLeave},
		{"resize", "300", func(d *distant) { d.Resize(16) }},
		{"restart", "300", (*distant).drainAndRestart},
		{"conversion", "300", (*distant).convert},
	} {
		for name, g := range geographies {
			if name == story.usual || testenv.Soaking() {
				t.Run(story.name+"/"+name, func(t *testing.T) { simulateDistant(t, g, story.run) })
			}
		}
	}
}

func simulateDistant(t *testing.T, g sim.Geography, story func(*distant)) {
	d := &distant{cfg: withPurchases(withShops(8)), trip: g.Far}
	simulate(t, 0, d.cfg, func(t *testing.T, a *site) {
		d.site = a
		for i := range 3 {
			d.holds = append(d.holds, new(holdLog))
			a.Join(func(s *testcluster.Spec) { s.Logger = slog.New(d.holds[i]) })
		}
		a.Settle()
		d.traffic = &traffic{t: t, every: 2 * d.trip}
		if testenv.Soaking() {
			d.traffic.every = 100 * time.Millisecond
		}
		d.traffic.start(a.Nodes()...)
		time.Sleep(5 * time.Second)
		began := time.Now()
		story(d)
		t.Logf("took %v", time.Since(began))
		time.Sleep(3 * time.Second)
		d.traffic.check(d.site)
		d.AwaitHealthy()
	}, testcluster.In(g), testcluster.Zoned, func(s *testcluster.Spec) { s.Secure = testenv.Soaking() })
}

// secondSite spans the regions too in the soak, and otherwise has one node.
func (d *distant) secondSite() *site {
	if testenv.Soaking() {
		return d.another(3, d.cfg, testcluster.Zoned)
	}
	return d.another(1, d.cfg)
}

func (d *distant) backUpAndRestore() {
	dir := filepath.Join(testenv.TempDir(d.t), "backup")
	d.Must(d.TryBackup(d.Node(0), dir, ""))
	d.traffic.stop()
	b := d.secondSite()
	b.Must(b.TryRestore(b.Node(0), dir))
	if transactions, _ := wantWhole(b, 1); transactions == 0 {
		d.t.Error("the backup has no transaction")
	}
}

func (d *distant) followAndSwitchOver() {
	d.traffic.stop()
	b := d.secondSite()
	d.traffic.start(d.Nodes()...)
	pair(d.site, b)
	began := time.Now()
	first := b.view().Applied.Number
	var lag float64
	for time.Since(began) < 300*d.trip {
		time.Sleep(100 * time.Millisecond)
		lag = max(lag, b.Node(0).Parts().Role().Lag)
	}
	var shares []float64
	for _, h := range d.holds {
		shares = append(shares, h.share(began))
	}
	d.t.Logf("the standby lags up to %.1f s; cuts hold work for %.3f of the time", lag, shares)
	if lag >= max(20, 20*d.trip.Seconds()/0.15) || slices.Max(shares) >= 0.15 {
		d.t.Error("want under 20 s for each 150 ms, and under 0.15")
	}
	last, err := d.archive().Last(d.t.Context())
	d.Must(err)
	if last.Steady > first {
		d.t.Errorf("the archive has a gap before segment %d", last.Steady)
	}
	d.AwaitHealthy()

	d.traffic.stop() // a demoted cluster refuses calls; messages and workflows are still under way
	began = time.Now()
	switchOver(d.site, b)
	d.t.Logf("the switch-over took %v", time.Since(began))
	d.site = b
	d.traffic.start(b.Nodes()...)
}

func (d *distant) joinAndLeave() {
	n := d.Join()
	d.Settle()
	d.Leave(n)
	d.Settle()
}

// drainAndRestart restarts raft's leader as planned, and then the next one after a power failure.
func (d *distant) drainAndRestart() {
	drain := func(n *node.Node) { d.Must(n.Admin().Drain(d.t.Context(), true)) }
	for _, end := range []func(*node.Node){drain, d.Kill} {
		d.traffic.stop()
		d.Must(d.Node(0).Parts().Confirm(d.t.Context()))
		i := slices.IndexFunc(d.Nodes(), func(n *node.Node) bool { return n.Parts().Meta.Leading() })
		leader := d.Node(i)
		others := d.Others(leader)
		d.traffic.start(others...)
		time.Sleep(2 * time.Second)
		end(leader)
		d.Must(others[0].Parts().Confirm(d.t.Context()))
		d.Restart(leader)
		d.AwaitHealthy()
	}
}

func (d *distant) convert() {
	for i, mode := range []wire.Switch{wire.SwitchOff, wire.SwitchOn} {
		d.Must(put(d.t.Context(), d.Node(i), "modes", fmt.Sprint(i), "v"))
		d.setBucket("modes", wire.BucketChange{Exact: &mode})
		d.Settle()
	}
	for _, replicas := range []int{2, 3} {
		d.Change(admin.ChangeRequest{Kind: "set", Replicas: &replicas})
		d.Settle()
	}
}

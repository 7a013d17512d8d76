package stories

import (
	"encoding/json"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/archive"
	"github.com/ringcore/ringcore/internal/archive/store"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// holdMetadata keeps a rollback to release 5 possible.
func holdMetadata(s *testcluster.Spec) { s.Hold = map[string]int{"metadata": 7} }

func TestBackupWaitsForASlowCall(t *testing.T) {
	testenv.Long(t)
	hangs := new(atomic.Bool)
	simulateThree(t, func(_ *testing.T, a *site) {
		defer hangs.Store(false)
		hangs.Store(true)
		a.countAll(a.Node(0), sell)
		defer time.AfterFunc(40*time.Second, func() { hangs.Store(false) }).Stop()
		a.ok("backup URL")
	}, salesService(), pointsService(0, hangs))
}

func TestHeldStandbyWaitsUntilNothingIsLacking(t *testing.T) {
	testenv.Long(t)
	hangs := new(atomic.Bool)
	simulateThree(t, func(_ *testing.T, a *site) {
		defer hangs.Store(false)
		b := a.another()
		b.Restart(b.Node(0), holdMetadata)
		b.follows(a)
		hangs.Store(true)
		a.countAll(a.Node(0), sell)
		time.Sleep(10 * time.Second)
		a.ok("standby status", "lacks writes of service points")
		b.wantCounts(sold, 0)
		hangs.Store(false)
		a.AwaitIdle()
		b.keepsUpWith(a)
		b.wantCounts(sold, 1)
		b.wantCounts(points, 1)
	}, salesService(), pointsService(0, hangs))
}

// The backup waits for the sole replicas on n2, whose return gives points a majority.
func TestBackupHasAServiceThatStartsMeanwhile(t *testing.T) {
	testenv.Long(t)
	sales := salesService()
	sales.N = 1
	simulateThree(t, func(_ *testing.T, a *site) {
		added := pointsService(0, nil)
		a.rollTo(a.Named("n3"), sales, added)
		time.Sleep(5 * time.Second) // for the election that the restart may cause
		next := a.Named("n2")
		a.Kill(next)
		stop := a.start("backup URL")
		time.Sleep(2 * time.Second)
		a.rollTo(next, sales, added)
		time.Sleep(20 * time.Second)
		a.Must(testcluster.Mentions(stop(), "a new service has begun"))
		b := a.anotherWith(sales, added)
		b.ok("restore URL --service sales,points")
	}, sales)
}

// Release 5 checks only the names of services before restore --merge.
func TestOlderRestoreRefusesALackingMoment(t *testing.T) {
	testenv.Long(t)
	simulateThree(t, func(t *testing.T, a *site) {
		b := a.another()
		a.start("backup URL --follow")
		archived()
		a.Kill(a.Named("n3"))
		time.Sleep(10 * time.Second)
		ar, err := archive.Open(t.Context(), store.Dir(a.archive))
		a.Must(err)
		last, err := ar.Last(t.Context())
		a.Must(err)
		type service struct{ Name string }
		var older struct{ Services []service }
		a.Must(json.Unmarshal(last.Meta, &older))
		if !slices.ContainsFunc(older.Services, func(s service) bool { return s.Name != "kv" && s.Name != "points" }) {
			t.Errorf("an older command finds nothing wrong with %s", last.Meta)
		}
		b.exits(base.ExitRefused, "restore URL --merge", "service points")
		b.ok("restore URL --merge --accept-loss")
	}, pointsService(1, nil))
}

func TestRolloutKeepsTheStandbysRollback(t *testing.T) {
	testenv.Long(t)
	simulateThree(t, func(_ *testing.T, a *site) {
		added := pointsService(0, nil)
		b := a.another()
		a.start("backup URL --follow")
		stop := b.start("standby follow URL")
		b.keepsUpWith(a)
		a.rollTo(a.Named("n3"), added)
		b.keepsUpWith(a)
		a.rollTo(a.Named("n3"))
		b.keepsUpWith(a)
		b.rollTo(b.Node(0), added)
		for _, name := range []string{"n3", "n2", "n1"} {
			a.rollTo(a.Named(name), added)
			b.keepsUpWith(a)
		}
		a.countAll(a.Node(0), award)
		a.Kill(a.Named("n3"))
		time.Sleep(10 * time.Second)
		b.keepsUpWith(a)
		a.ok("backup URL.down")
		if v := b.Node(0).Parts().Meta.State().Format; v > 7 {
			b.t.Errorf("the standby uses metadata version %d:\n%s", v, stop())
		}
	})
}

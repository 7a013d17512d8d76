package sites

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/backupclient"
	"github.com/ringcore/ringcore/internal/node"
)

// Two operators each remove one of a partition's two replicas, at the same moment and through different nodes.
func TestConcurrentRemovalsKeepLastCopy(t *testing.T) {
	simulate(t, 6, node.Config{Partitions: 32, Replicas: 2}, func(t *testing.T, a *site) {
		lost := a.replicasWithoutVoter(a.Node(0).Parts().Meta.State())
		a.Kill(lost[0])
		a.Kill(lost[1])
		time.Sleep(15 * time.Second) // until all have noticed
		for _, n := range a.Nodes() {
			a.delayNewsTo(n)
		}
		errs := make([]error, len(lost))
		var operators sync.WaitGroup
		for i, asked := range a.Nodes()[:len(lost)] {
			removal := admin.ChangeRequest{Kind: "force-remove", Node: lost[i].Name(), Stopped: new(true), Commit: true}
			operators.Go(func() { _, errs[i] = asked.Admin().Change(t.Context(), removal) })
		}
		operators.Wait()
		refused := slices.ContainsFunc(errs, func(err error) bool { return backupclient.HasCode(err, wire.DataLoss) })
		if !refused || !slices.Contains(errs, nil) {
			t.Errorf("the removals: %v, want one done and one refused", errs)
		}
	})
}

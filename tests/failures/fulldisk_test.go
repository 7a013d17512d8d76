package failures

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// A leader refuses writes until a heartbeat tells it that its follower's disk has room again. Until then the status is not healthy.
func TestWritesWorkOnceHealthyAfterAFullDisk(t *testing.T) {
	t.Parallel()
	const keys = 32
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, Replicas: 2}, func(t *testing.T, c *testcluster.Cluster) {
		at, full := c.Node(0), c.Node(2)
		c.Machine(full).SetDisk(func(d *sim.Disk) { d.Free = 0 })
		awaitCheck(t, full, "disk", false)
		for i := range keys {
			_ = at.KV().Put(t.Context(), bucket, []byte(testcluster.Key(i)), []byte("maybe"), kv.Options{}) // only some partitions refuse
		}
		refusing, err := at.Admin().Status(t.Context())
		c.Must(err)

		c.Heal()
		c.AwaitStatus(at, "healthy", func(s *admin.StatusView) bool { return s.Healthy })
		c.Fill(keys, "v")
		namesIt := func(x admin.NodeCheck) bool {
			return x.Name == "room" && strings.Contains(x.Detail, "on "+full.Name()+" ")
		}
		if !slices.ContainsFunc(refusing.Checks, namesIt) {
			t.Errorf("while writes were refused, the failing checks were %+v; want room, naming %s", refusing.Checks, full.Name())
		}
	})
}

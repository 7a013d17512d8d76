package members

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// A node that lacks its slots gets their records once, while writes go on: no second replica sends them, and no
// leader reads its partition for a snapshot.
func TestRecordsTravelOnceIntoEmptySlots(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	const keys, partitions = 200, 8
	replace := func(t *testing.T, c *testcluster.Cluster, lost *node.Node, count testcluster.Option) {
		spare := c.StageJoin(c.Node(0), count)
		c.Forget(lost)
		hash := stage(t, c.Node(0), admin.ChangeRequest{Kind: "force-replace", Old: lost.Name(), New: spare.Name(), Stopped: new(true)})
		c.Must(c.Node(0).Admin().CommitPlan(t.Context(), hash))
	}
	restart := func(_ *testing.T, c *testcluster.Cluster, lost *node.Node, count testcluster.Option) {
		files, _ := filepath.Glob(filepath.Join(c.Dir(lost), "clusters/*/vnodes/kv/p*.bolt"))
		for _, path := range files {
			c.Must(os.Remove(path))
		}
		c.Restart(lost, count)
	}
	for _, x := range []struct {
		name string
		cfg  node.Config
		mend func(*testing.T, *testcluster.Cluster, *node.Node, testcluster.Option)
	}{
		{"replaced", node.Config{}, replace},
		{"replaced in a quorum bucket", node.Config{Buckets: "quorum"}, replace},
		{"without its files", node.Config{}, restart},
		{"in memory", node.Config{Storage: "memory"}, restart},
	} {
		t.Run(x.name, func(t *testing.T) {
			story(t, 3, x.cfg, func(t *testing.T, c *testcluster.Cluster) {
				value, lost := strings.Repeat("v", 100), c.Node(2)
				c.Fill(keys, value)
				time.Sleep(time.Minute) // the leaders drop their entries
				c.Stop(lost)
				c.AwaitLevel(c.Node(0), "degraded")
				var chunks atomic.Int32
				var writer sync.WaitGroup
				writer.Go(func() {
					for i := range 300 {
						c.PutAt(c.Node(0), fmt.Sprint("meanwhile", i), "v")
						time.Sleep(20 * time.Millisecond)
					}
				})
				x.mend(t, c, lost, func(s *testcluster.Spec) {
					s.Failpoint = func(p wire.Failpoint) error {
						if p == wire.FillChunk {
							chunks.Add(1)
							time.Sleep(200 * time.Millisecond)
						}
						return nil
					}
				})
				writer.Wait()
				c.AwaitHealthy()
				c.AwaitRecords("kv", 3*(keys+300))
				c.WantFilled(keys, value)
				scans := int64(0)
				for _, n := range c.Nodes() {
					_, counts := n.Parts().Vnodes.Groups()
					scans += counts.Scans
				}
				if chunks.Load() != partitions || scans > 0 {
					t.Errorf("%d chunks of records have come for %d slots, and leaders have scanned %d", chunks.Load(), partitions, scans)
				}
			})
		})
	}
}

package stories

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// simulateOnDisk is simulate for a site of several nodes that have disks.
func simulateOnDisk(t *testing.T, nodes int, story func(s *site)) {
	cfg := node.Config{Partitions: 8}
	testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) {
		story(&site{c, t, c.Node(0).Info().HTTPAddr, cfg, filepath.Join(testenv.MemoryDir(t), "archive"), nil})
	})
}

// loseVolumes restarts the nodes without the folders of their vnodes, and returns how to bring those back.
func (s *site) loseVolumes(nodes ...*node.Node) (mount func()) {
	restart := func(change func(folder string) error) {
		for _, n := range nodes {
			s.Stop(s.Named(n.Name()))
			s.Must(change(system.Glob(s.Dir(n), "clusters/*/vnodes")[0]))
		}
		for _, n := range nodes {
			_, err := s.TryRestart(n)
			s.Must(err)
		}
	}
	volume := func(folder string) string { return filepath.Join(folder, "..", "..", "..", "volume") }
	restart(func(folder string) error { return os.Rename(folder, volume(folder)) })
	s.AwaitLevel(s.Node(0), admin.Unavailable, "ringcore cluster accept-loss")
	time.Sleep(5 * time.Second) // all slots have asked their replicas
	return func() {
		restart(func(folder string) error { return errors.Join(os.RemoveAll(folder), os.Rename(volume(folder), folder)) })
	}
}

// With all copies lost, no command claims success or advises in a circle. Their advice leads back to the backup's records.
func TestAdviceAfterTheLossOfAllCopies(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		simulateOnDisk(t, nodes, func(s *site) {
			s.ok("cluster accept-loss --yes", "no partition waits")
			s.Fill(32, "value")
			s.ok("backup URL")
			s.loseVolumes(s.Nodes()...)
			s.exits(base.ExitFailed, "repair --wait", "8 partitions were not repaired", "ringcore cluster accept-loss")
			s.exits(base.ExitRefused, "restore URL --merge", "nothing was restored", "ringcore cluster accept-loss")
			listed := s.exits(base.ExitRefused, "cluster accept-loss", "kv", "all records that cannot be read", "0 1 2 3 4 5 6 7")
			s.exits(base.ExitRefused, "cluster accept-loss --yes --id 0", "nothing was accepted")
			s.ok(regexp.MustCompile(`cluster accept-loss --yes --id \w+`).FindString(listed), "the loss is accepted")
			s.AwaitHealthy()
			s.ok("restore URL --merge")
			s.WantFilled(32, "value")
			s.ok("repair --wait")
		})
	}
}

// A standby imports nothing into partitions that wait for their volumes, and catches up when those return.
func TestStandbyWaitsForItsVolumes(t *testing.T) {
	simulateOnDisk(t, 1, func(a *site) {
		b := *a
		b.Cluster = a.Site(3, a.cfg)
		b.endpoint = b.Node(2).Info().HTTPAddr
		a.Fill(32, "first")
		a.start("backup URL --follow")
		b.start("standby follow URL")
		b.ok("standby wait")
		mount := b.loseVolumes(b.Nodes()[:2]...)
		a.Fill(16, "second")
		time.Sleep(5 * time.Second)
		b.exits(base.ExitRefused, "cluster accept-loss", "n101,n102", "writes that did not reach n103")
		mount()
		b.AwaitHealthy()
		a.ok("standby demote")
		b.ok("standby promote")
		b.WantFilled(16, "second")
		b.WantGet(testcluster.Key(31), a.valueOf(31))
	})
}

func (s *site) valueOf(i int) string {
	obj, err := s.Node(0).KV().Get(s.t.Context(), testcluster.Bucket, []byte(testcluster.Key(i)), kv.Options{})
	s.Must(err)
	return string(obj.Value)
}

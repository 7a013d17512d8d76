package cuts

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/backup"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/txn"
)

// wantRestoresBalanced restores each backup into a new cluster, of alternating sizes.
func wantRestoresBalanced(t *testing.T, c *testcluster.Cluster, dirs ...string) {
	t.Helper()
	for _, n := range c.Nodes() {
		c.Forget(n)
	}
	for i, dir := range dirs {
		n := c.Join(testcluster.Alone, func(s *testcluster.Spec) { s.Partitions = 8 << (i % 2) })
		c.Settle()
		c.Must(c.TryRestore(n, dir))
		wantBalanced(t, c, filepath.Base(dir), n)
		c.Forget(n)
	}
}

// farFromClient makes each request of a backup take a while, so that much is written between two partitions.
func farFromClient(c *testcluster.Cluster, delay time.Duration) {
	for _, n := range c.Nodes() {
		c.World().SetLink(c.ClientMachine(), c.Machine(n), sim.Link{Delay: delay})
	}
}

func TestBackupsAreWhole(t *testing.T) {
	testenv.SlowUnderRace(t)
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint("replicas=", replicas), func(t *testing.T) {
			testcluster.Simulate(t, 3, bankConfig(replicas, nil), func(t *testing.T, c *testcluster.Cluster) {
				farFromClient(c, 50*time.Millisecond)
				stop := trade(t, c, 40*time.Millisecond)
				time.Sleep(200 * time.Millisecond)
				dir := testenv.MemoryDir(t)
				full, later := filepath.Join(dir, "full"), filepath.Join(dir, "incremental")
				c.Must(c.TryBackup(c.Node(0), full, ""))
				if replicas > 1 {
					c.Kill(c.Node(2))
				}
				c.Must(c.TryBackup(c.Node(1), later, full))
				stop()
				set, err := backup.Open(later)
				c.Must(err)
				c.Must(set.Verify(func(int) error { return nil }, func() {}))
				if !set.Whole || set.Format != backup.NewestFormat {
					t.Errorf("the backup is of format %d, and whole: %v", set.Format, set.Whole)
				}
				wantRestoresBalanced(t, c, full, later)
			})
		})
	}
}

// A backup may fail under faults. One that succeeds is whole.
func TestBackupsUnderFaults(t *testing.T) {
	testenv.SlowUnderRace(t)
	testcluster.Simulate(t, 0, bankConfig(3, nil), func(t *testing.T, c *testcluster.Cluster) {
		r := rand.New(rand.NewPCG(c.Seed, 0))
		replicas := testcluster.Pick(r, []int{1, 3, 3})
		for range 3 + r.IntN(2) {
			c.Join(func(s *testcluster.Spec) { s.Replicas = replicas })
		}
		c.Settle()
		nodes, dirs := c.Nodes(), []string{""}
		stop := trade(t, c, 100*time.Millisecond)
		time.Sleep(time.Second)
		for len(dirs) <= 2 {
			farFromClient(c, 150*time.Millisecond)
			dir, made := filepath.Join(testenv.MemoryDir(t), fmt.Sprint("backup", len(dirs))), make(chan error)
			at := testcluster.Pick(r, c.Nodes())
			go func() { made <- c.TryBackup(at, dir, dirs[len(dirs)-1]) }()
			time.Sleep(testcluster.Between(r, 100*time.Millisecond, 2*time.Second))
			disturbance.Inject(c, r, testcluster.Pick(r, disturbance.NodeFaults()))
			time.Sleep(testcluster.Between(r, 100*time.Millisecond, 2*time.Second))
			c.Recover(nodes...)
			if err := <-made; err != nil {
				c.Logf("no backup: %v", err)
			} else {
				dirs = append(dirs, dir)
			}
		}
		stop()
		wantRestoresBalanced(t, c, slices.Delete(dirs, 0, 1)...)
	})
}

// A backup waits for a transaction whose coordinator has died between its parts.
func TestBackupAwaitsTransaction(t *testing.T) {
	testcluster.Simulate(t, 1, bankConfig(1, nil), func(t *testing.T, c *testcluster.Cluster) {
		n, dir := c.Node(0), filepath.Join(testenv.MemoryDir(t), "backup")
		send := func(account int, cmd codec.TxnCommand) []byte {
			reply, err := n.Command(t.Context(), codec.Service, wire.Call{
				Bucket: testcluster.Bucket, Key: []byte(testcluster.Key(account)), Body: codec.AppendTxnCommand(nil, &cmd),
			})
			c.Must(err)
			return reply
		}
		prepare := func(account int, by int64, primary codec.LockID) codec.LockID {
			program := txn.Increment([]byte(testcluster.Key(account)), by, time.Time{})
			return codec.LockID(send(account, codec.TxnCommand{Op: codec.OpPrepare, Lock: primary, TTL: 2 * time.Second, Program: program}))
		}
		primary := prepare(0, -1, codec.LockID{})
		send(0, codec.TxnCommand{Op: codec.OpCommit, Lock: primary, Others: []codec.LockID{prepare(1, 1, primary)}})
		c.Must(c.TryBackup(n, dir, ""))
		wantRestoresBalanced(t, c, dir)
	})
}

func TestBackupOfOlderMembers(t *testing.T) {
	cfg := bankConfig(1, nil)
	cfg.Hold = map[string]int{"backup": 1}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		c.Put("k", "v")
		dir := filepath.Join(testenv.MemoryDir(t), "backup")
		c.Must(c.TryBackup(c.Node(0), dir, ""))
		if set, err := backup.Open(dir); err != nil || set.Whole {
			t.Errorf("the backup says that it is whole, or: %v", err)
		}
		_, body := c.Request(c.Node(0), "POST", "/v1/rounds", `{"after":{"archive":"a"},"begin":true}`)
		c.Must(testcluster.Mentions(body, "not_supported", "upgrade"))
	})
}

package data

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// awaitCritical waits until n has measured its disk, and finds it full or not.
func awaitCritical(t *testing.T, n *node.Node, full bool) {
	t.Helper()
	await(t, n.Name()+" measures its disk", func() (any, bool) {
		st, _ := n.Parts().Vnodes.Stats()
		return st.Space, (st.Space.Level == storage.Critical) == full
	})
}

// fullDiskCases must pass on full disks. Each prepares while there is room.
var fullDiskCases = []func(t *testing.T, c *cluster, n *node.Node) (whenFull func()){
	func(t *testing.T, _ *cluster, n *node.Node) func() { // the resolver
		parts := increments(n, "b", 1, 2, 3)
		committed, open := halfApplied(t, n, parts[:2]...), prepare(t, n, parts[2], codec.LockID{})
		return func() {
			noError(t, coordinatorAt(t, n).Resolve(t.Context(), committed))
			noError(t, coordinatorAt(t, n).Resolve(t.Context(), codec.Lock{ID: open, Primary: open}))
			wantParts(t, n, "11", parts...)
		}
	},
	func(t *testing.T, c *cluster, _ *node.Node) func() { // a client's lock
		l, err := c.Client(client.Config{}).Lock(t.Context(), "locks", []byte("k"), time.Hour)
		noError(t, err)
		return func() { noError(t, l.Unlock(t.Context())) }
	},
	func(t *testing.T, c *cluster, n *node.Node) func() { // Redis commands in a watched bucket
		r := c.RESP(n)
		r.Want("OK", "mset", "a", 1, "b", 1, "c", 1, "d", 1, "lock", "token")
		r.Want("2", "hset", "h", "f", 1, "g", 1)
		w := watchBucket(t, n, "default")
		return func() {
			r.Want("3", "del", "a", "b", "c")
			r.Want("1", "getdel", "d")
			r.Want("1", "hdel", "h", "f")
			r.Want("1", "eval", `if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end`, 1, "lock", "token")
			wantChanges(t, w, "del a 0", "del b 0", "del c 0", "del d 0", "del lock 0", "hdel h 9")
			r.Want("OK", "flushdb")
		}
	},
	func(t *testing.T, _ *cluster, n *node.Node) func() { // a quorum bucket
		setBucket(t, n, "siblings", siblings(true))
		put(t, n, "siblings", "k", "goes", kv.Options{})
		put(t, n, "siblings", "other", "goes", kv.Options{})
		seen := contextOf(t, n, "siblings", "k")
		put(t, n, "siblings", "k", "stays", kv.Options{})
		return func() {
			remove(t, n, "siblings", "k", seen)
			remove(t, n, "siblings", "other", kv.Options{})
			wantValues(t, n, "siblings", "k", "stays")
		}
	},
	func(t *testing.T, _ *cluster, n *node.Node) func() { // an author's service
		_, err := n.Command(t.Context(), "s", wire.Call{Key: []byte("k")})
		noError(t, err)
		return func() {
			_, err := n.Command(t.Context(), "s", wire.Call{Key: []byte("k"), Body: []byte("delete")})
			noError(t, err)
		}
	},
}

func TestFullDisksLetLocksAndRecordsGo(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for _, x := range []struct{ nodes, full int }{{1, 1}, {3, 2}, {3, 3}} {
		cfg := node.Config{Replicas: x.nodes, Services: service(0, sequence{})}
		subStory(t, fmt.Sprintf("%d of %d", x.full, x.nodes), x.nodes, cfg, func(t *testing.T, c *cluster) {
			n, full := c.Node(0), c.Nodes()[:x.full]
			var whenFull []func()
			for _, prepare := range fullDiskCases {
				whenFull = append(whenFull, prepare(t, c, n))
			}
			for _, n := range full {
				c.FillDisk(n)
			}
			for _, n := range full {
				awaitCritical(t, n, true)
			}
			for _, check := range whenFull {
				check()
			}
			r := c.RESP(n)
			await(t, "writes are refused", func() (any, bool) { // a leader with room learns from the first that the others have none
				reply := r.Do("set", "new", 1)
				return reply, strings.Contains(reply, "the disk has")
			})
			c.Heal()
			for _, n := range full {
				awaitCritical(t, n, false)
			}
			c.Put("new", "2")
		})
	}
}

// missWritesForRoom fills 32 keys while n has so many bytes free.
func missWritesForRoom(t *testing.T, c *cluster, n *node.Node, free int64) {
	c.Machine(n).SetDisk(func(d *sim.Disk) { d.Free = free })
	awaitCritical(t, n, true)
	c.Fill(32, "v")
}

// fullBelow1GiB are quorum buckets on disks that refuse writes well before the space for flushes, 400 MiB, is gone.
var fullBelow1GiB = node.Config{Buckets: "quorum", DiskLow: "2GiB", DiskCritical: "1GiB"}

// n3 cannot take the hints that are kept for it, and reads need it all the same.
func TestFullReplicaServesReadsAfterARestart(t *testing.T) {
	simulate(t, 3, fullBelow1GiB, func(t *testing.T, c *cluster) {
		n1, n2, n3 := three(c)
		missWritesForRoom(t, c, n3, 800<<20)
		c.Restart(n3)
		c.Stop(n2)
		c.WantFilled(32, "v", n1)
	})
}

// n3 needs the writes that it has missed for its conversion.
func TestConversionWithAFullDisk(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for name, free := range map[string]int64{"it uses the reserve": 800 << 20, "the others serve": 1 << 20, "it cannot save a vote": 0} {
		subStory(t, name, 3, fullBelow1GiB, func(t *testing.T, c *cluster) {
			_, _, n3 := three(c)
			missWritesForRoom(t, c, n3, free)
			beginConversion(t, n3, "default", true)
			for k := range 32 {
				c.WantGet(testcluster.Key(k), fmt.Sprint("v", k), n3)
				c.PutAt(n3, testcluster.Key(k), "w")
			}
			if free == 800<<20 {
				awaitConverted(t, c)
			}
		})
	}
}

// A developer's disk is often nearly full, and dev clusters and tests must still get their replicas.
func TestOneMachineIsHealthyOnALowDisk(t *testing.T) {
	simulate(t, 1, node.Config{OneMachine: true}, func(t *testing.T, c *cluster) {
		c.Fill(32, "v")
		n2 := c.Join()
		c.Settle()
		c.Machine(n2).SetDisk(func(d *sim.Disk) { d.Free = sim.DiskSize / 12 })
		await(t, "n2 measures its disk", func() (any, bool) {
			st, _ := n2.Parts().Vnodes.Stats()
			return st.Space, st.Space.Free == sim.DiskSize/12
		})
		c.Join()
		c.Settle()
		c.AwaitHealthy()
	})
}

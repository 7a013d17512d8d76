package data

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv"
)

const versionedKeys = 32

// version is a state of the keys. Each overwrites most of them, and deletes the others.
type version int

func (v version) of(k int) []string {
	if (k+int(v))%4 == 0 {
		return nil
	}
	return []string{fmt.Sprint("version ", v)}
}

// write stores the version on w replicas.
func (v version) write(t *testing.T, at *node.Node, w wire.Quorum) {
	t.Helper()
	testcluster.ForEach(t, versionedKeys, func(k int) error {
		key, o := []byte(testcluster.Key(k)), kv.Options{W: w}
		if value := v.of(k); value != nil {
			return at.KV().Put(t.Context(), "default", key, []byte(value[0]), o)
		}
		if _, err := at.KV().Delete(t.Context(), "default", key, o); !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		return nil
	})
}

func (v version) want(t *testing.T, at *node.Node) {
	t.Helper()
	testcluster.ForEach(t, versionedKeys, func(k int) error {
		return hasValues(t.Context(), at, "default", testcluster.Key(k), kv.Options{}, v.of(k)...)
	})
}

// harm applies fn to the files of a stopped node that match pattern.
func harm(t *testing.T, dir, pattern string, fn func(string) error) {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(dir, "clusters", "*", "vnodes", pattern))
	if len(files) == 0 {
		t.Fatalf("no file matches %s", pattern)
	}
	for _, f := range files {
		noError(t, fn(f))
	}
}

// garble damages a bbolt file behind its two meta pages.
func garble(file string) error {
	b, err := os.ReadFile(file)
	for i := 2 * testenv.PageSize; i < len(b); i += 61 {
		b[i] ^= 0x55
	}
	return errors.Join(err, os.WriteFile(file, b, 0o600))
}

// awaitRecovered waits until all replicas on n have their logs and records.
func awaitRecovered(t *testing.T, n *node.Node) {
	t.Helper()
	await(t, n.Name()+" recovers", func() (any, bool) {
		faults := n.Parts().Vnodes.Faults()
		groups, _ := n.Parts().Vnodes.Groups()
		lacking := slices.ContainsFunc(groups, func(g host.GroupStatus) bool { return g.Lost || g.Restoring })
		return []any{groups, faults}, len(groups) == 8 && len(faults) == 0 && !lacking
	})
}

// Two replicas acknowledge writes, and one of them loses files. It and the third are a majority that
// lacks those writes, and must not answer with older values.
func TestExactReplicaLosesFiles(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	for name, loss := range map[string]struct {
		pattern string
		harm    func(string) error
	}{
		"all deleted":   {"", os.RemoveAll},
		"log deleted":   {"_consensus/log.bolt", os.Remove},
		"log damaged":   {"_consensus/log.bolt", garble},
		"slots deleted": {"kv/p*.bolt", os.Remove},
		"slots damaged": {"kv/p*.bolt", garble},
	} {
		subStory(t, name, 3, node.Config{}, func(t *testing.T, c *cluster) {
			n1, n2, n3 := three(c)
			version(1).write(t, n1, 3)
			c.Stop(n3)
			version(2).write(t, n1, 2)
			c.Stop(n1)
			c.Stop(n2)
			harm(t, c.Dir(n2), loss.pattern, loss.harm)
			n3, n2 = c.Restart(n3), c.Restart(n2)
			testcluster.ForEach(t, versionedKeys, func(k int) error {
				got, err := values(t.Context(), c.Node(k%2), "default", testcluster.Key(k), kv.Options{})
				if err == nil && !slices.Equal(got, version(2).of(k)) {
					return fmt.Errorf("the old answer %q", got)
				}
				return nil
			})

			c.Restart(n1)
			version(2).want(t, n2)
			awaitRecovered(t, n2)
			c.Stop(n1)
			version(2).want(t, n2)
			version(3).write(t, n2, 2)
			version(3).want(t, n3)
		})
	}
}

func TestFollowerCatchesUpBySnapshot(t *testing.T) {
	simulate(t, 3, node.Config{}, func(t *testing.T, c *cluster) {
		n1, n2, n3 := three(c)
		version(1).write(t, n1, 3)
		c.Stop(n3)
		version(2).write(t, n1, 2)
		c.Stop(n2)
		n1, n3 = c.Restart(n1), c.Restart(n3) // applied entries are kept in memory only
		version(2).want(t, n1)                // needs the follower
		if groupCounts(n3).Snapshots == 0 {
			t.Error("the follower has restored no snapshot")
		}
		c.Stop(n1)
		c.Restart(n2) // its log is older, so the former follower leads
		version(2).want(t, n3)
		version(3).write(t, n3, 2)
	})
}

// A follower stops amid writes, each of a new key. It gets all that it has missed, without a scan of each partition.
func TestCatchUpNeedsNoScan(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{}, func(t *testing.T, c *cluster) {
		const keys = 2000
		n1, n2, n3 := three(c)
		version(1).write(t, n1, 3)
		scans := groupCounts(n1).Scans + groupCounts(n2).Scans
		testcluster.ForEach(t, keys, func(i int) error {
			if i == keys/2 {
				if err := c.TryStop(n3); err != nil {
					return err
				}
			}
			return n1.KV().Put(t.Context(), "new", fmt.Append(nil, i), fmt.Append(nil, i), kv.Options{})
		})
		time.Sleep(35 * time.Second) // leaders drop their entries
		n3 = c.Restart(n3)
		c.AwaitApplied(n3)
		testcluster.ForEach(t, keys, func(i int) error { return hasValues(t.Context(), n3, "new", fmt.Sprint(i), ownCopy, fmt.Sprint(i)) })
		scans = groupCounts(n1).Scans + groupCounts(n2).Scans - scans
		if snapshots := groupCounts(n3).Snapshots; snapshots < 4 || scans > snapshots/2 { // a new leader may lack keys
			t.Errorf("%d snapshots took %d scans", snapshots, scans)
		}
	})
}

// Leaders do not keep in memory all that an absent follower misses.
func TestEntriesForAnAbsentFollowerAreBounded(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{}, func(t *testing.T, c *cluster) {
		n1, _, n3 := three(c)
		version(1).write(t, n1, 3)
		c.Stop(n3)
		value := strings.Repeat("v", 1<<20)
		for i := range 120 {
			put(t, n1, "large", testcluster.Key(i%40), value, kv.Options{})
		}
		n3 = c.Restart(n3)
		await(t, "the follower catches up by a snapshot", func() (any, bool) { return groupCounts(n3), groupCounts(n3).Snapshots > 0 })
	})
}

// The survivor's records are all that is left, with or without its log.
func TestExactBucketOutlivesTwoOfThreeNodes(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for _, lostLog := range []bool{false, true} {
		subStory(t, fmt.Sprint("lost log ", lostLog), 3, node.Config{}, func(t *testing.T, c *cluster) {
			n1, n2, n3 := three(c)
			version(1).write(t, n1, 3)
			if lostLog {
				c.AwaitApplied(n1)
			}
			c.Stop(n1)
			c.Kill(n2)
			c.Kill(n3)
			if lostLog {
				harm(t, c.Dir(n1), "_consensus/log.bolt", os.Remove)
			}
			_, err := node.Recover(t.Context(), node.Env{Network: c.Machine(n1).Start()}, c.Dir(n1), true, false)
			noError(t, err)
			n1 = c.Restart(n1)
			if got, err := values(t.Context(), n1, "default", testcluster.Key(0), kv.Options{}); err == nil {
				t.Errorf("one replica of three answers %q", got)
			}
			c.Change(admin.ChangeRequest{Kind: "force-remove", Node: "n2", AcceptLoss: true})
			c.Change(admin.ChangeRequest{Kind: "force-remove", Node: "n3", AcceptLoss: true})
			version(1).want(t, n1)
			n4, n5 := c.Join(), c.Join()
			c.Settle()
			c.Stop(n1)
			version(1).want(t, n4)
			version(2).write(t, n4, 2)
			version(2).want(t, n5)
		})
	}
}

// With memory storage, a restarted node gets the records of the others before it counts for a majority.
func TestMemoryNodeCatchesUp(t *testing.T) {
	simulate(t, 3, node.Config{Storage: "memory"}, func(t *testing.T, c *cluster) {
		_, n2, n3 := three(c)
		c.Fill(100, "v")
		n3 = c.Restart(n3)
		c.WantFilled(100, "v", n3)
		await(t, "n3 catches up", func() (any, bool) { return nil, n3.Parts().Vnodes.CatchingUp() == 0 })
		if groups, _ := n3.Parts().Vnodes.Groups(); len(groups) < 8 || slices.ContainsFunc(groups, func(g host.GroupStatus) bool { return g.Lost }) {
			t.Fatalf("no slot is catching up, but some cannot vote: %+v", groups)
		}
		c.Stop(n2)
		c.WantFilled(100, "v")
	})
}

// A replica without its log cannot vote until all others are up. Requests say what they wait for.
func TestMemoryNodeWaitsForAllReplicas(t *testing.T) {
	simulate(t, 3, node.Config{Storage: "memory"}, func(t *testing.T, c *cluster) {
		n1, n2, n3 := three(c)
		version(1).write(t, n1, 3)
		c.Stop(n2)
		n3 = c.Restart(n3)
		await(t, "the error names the cause", func() (any, bool) {
			_, err := values(t.Context(), n1, "default", testcluster.Key(testenv.Below(t, versionedKeys)), kv.Options{})
			return err, regexp.MustCompile("no leader|no majority").MatchString(fmt.Sprint(err))
		})
		n2 = c.Restart(n2)
		await(t, "both catch up", func() (any, bool) {
			slots := metric(n2, "slots_catching_up") + metric(n3, "slots_catching_up")
			return slots, slots == 0
		})
		c.Stop(n1)
		version(1).want(t, n2)
	})
}

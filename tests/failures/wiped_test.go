package failures

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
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
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// inFlight is the age below which comparisons leave a record alone, because its write may be under way.
const inFlight = 6 * time.Second

// restartAfter stops n, changes the folder of its vnodes, and starts it again.
func restartAfter(t *testing.T, c *testcluster.Cluster, n *node.Node, change func(dir string) error) *node.Node {
	t.Helper()
	c.Stop(n)
	must(t, change(vnodeFiles(c, n, "")[0]))
	return c.Restart(n)
}

// forgetFiles deletes the slots' files and their entries in the journal, so that the node does not miss them.
func forgetFiles(dir string) error {
	disk, err := storage.OpenDisk(dir, storage.Options{})
	if err != nil {
		return err
	}
	journal, err := host.OpenJournal(filepath.Join(dir, "journal.bolt"))
	if err != nil {
		return errors.Join(err, disk.Close())
	}
	for _, name := range journal.Files() {
		err = errors.Join(err, disk.Remove(name), journal.UnmarkFile(name))
	}
	return errors.Join(err, disk.Close(), journal.Close(), forgetNotes(dir))
}

// forgetNotes has the node trust the files that it finds, as after an upgrade.
func forgetNotes(dir string) error {
	journal, err := host.OpenJournal(filepath.Join(dir, "journal.bolt"))
	if err != nil {
		return err
	}
	return errors.Join(journal.Set("notes", nil), journal.Close())
}

// putEverywhere writes the keys from to to-1 to all replicas.
func putEverywhere(t *testing.T, n *node.Node, from, to int, value string) {
	t.Helper()
	testcluster.ForEach(t, to-from, func(i int) error {
		return n.KV().Put(t.Context(), bucket, []byte(testcluster.Key(from+i)), fmt.Append(nil, value, from+i), kv.Options{W: wire.QuorumAll})
	})
}

// repair runs a repair to its end, and returns how many records it has compared and moved.
func repair(t *testing.T, n *node.Node, req admin.RepairRequest) (compared, moved int) {
	t.Helper()
	started, err := n.Admin().Repair(t.Context(), req)
	must(t, err)
	var runs []admin.RepairView
	testcluster.Eventually(t, "the repair ends", func() error {
		view, err := n.Admin().Repairs(t.Context())
		runs = slices.DeleteFunc(view.Repairs, func(r admin.RepairView) bool { return r.ID != started.ID || r.Ended == nil })
		if err == nil && len(runs) < len(started.Nodes) {
			err = fmt.Errorf("%d of %v are done", len(runs), started.Nodes)
		}
		return err
	})
	for _, r := range runs {
		compared, moved = compared+int(r.Compared), moved+int(r.Sent+r.Received)
		if r.Failed > 0 || len(r.Unreached)+len(started.Skipped) > 0 {
			t.Errorf("repair: %+v of %+v", r, started)
		}
	}
	return compared, moved
}

// A replica that was wiped or set back while its node was down is whole again within a minute, by itself.
// make soak NAME=anti-entropy sets the number of records.
func TestWipedReplicaComesBack(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	records := testenv.Count(t, 1000)
	older, padding := t.TempDir(), strings.Repeat(".", 3_000_000/records) // more than the consensus logs keep
	testcluster.Simulate(t, 2, node.Config{CompareEvery: 2 * time.Second}, func(t *testing.T, c *testcluster.Cluster) {
		c.Limit(time.Hour) // for its long form
		n1 := c.Node(0)
		n3 := c.Join(func(s *testcluster.Spec) { s.CompareEvery = time.Hour }) // it compares only when it starts
		c.Settle()
		putEverywhere(t, n1, 0, records/2, padding+"first")
		n3 = restartAfter(t, c, n3, func(dir string) error { return os.CopyFS(older, os.DirFS(filepath.Join(dir, "kv"))) })
		c.Settle()
		putEverywhere(t, n1, records/4, records, padding+"second")
		time.Sleep(inFlight)
		deleteFiles := func(dir string) error { return os.RemoveAll(filepath.Join(dir, "kv")) }
		setBack := func(dir string) error {
			return errors.Join(deleteFiles(dir), os.CopyFS(filepath.Join(dir, "kv"), os.DirFS(older)))
		}
		for _, wipe := range []struct {
			what    string
			do      func(dir string) error
			noticed bool // by the node, which then rebuilds the slots
		}{
			{"older files without notes", func(dir string) error { return errors.Join(setBack(dir), forgetNotes(dir)) }, false},
			{"older files", setBack, true},
			{"forgotten files", forgetFiles, false},
			{"deleted files", deleteFiles, true},
			{"all deleted", os.RemoveAll, true},
		} {
			c.Logf("%s", wipe.what)
			began := time.Now()
			n3 = restartAfter(t, c, n3, wipe.do)
			awaitMetric(t, n3, "anti_entropy_exchanges_total", 16)
			awaitCheck(t, n3, "storage", true)
			rebuilt, received := metric(t, n3, "storage_repairs_done_total"), metric(t, n3, "anti_entropy_records_received_total")
			if took := time.Since(began); took > time.Minute || rebuilt+received == 0 || rebuilt > 0 != wipe.noticed {
				t.Errorf("%s: %d slots were rebuilt and %d records received, in %v", wipe.what, rebuilt, received, took)
			}
			if compared, moved := repair(t, n1, admin.RepairRequest{}); compared < 2*records || moved > 0 {
				t.Errorf("%s: a repair then compared %d records and moved %d", wipe.what, compared, moved)
			}
		}
		awaitMetric(t, n1, "anti_entropy_floors_raised_total", 1)
		if view, err := c.Node(1).Admin().Repairs(t.Context()); err != nil || len(view.Compared) < 16 || len(view.Repairs) < 2 {
			t.Errorf("%d comparisons and %d repairs are listed, error %v", len(view.Compared), len(view.Repairs), err)
		}
	})
}

// Anti-entropy is off, and n2 loses all records without noticing. A repair of one partition restores exactly that
// one, with the old versions; a repair of the node restores the rest. The other replicas never change.
func TestRepairRestoresAWipedNode(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	const keys, one = 200, 5
	testcluster.Simulate(t, 3, node.Config{Partitions: 8, CompareEvery: -1}, func(t *testing.T, c *testcluster.Cluster) {
		n1, n2, n3 := c.Node(0), c.Node(1), c.Node(2)
		putEverywhere(t, n1, 0, keys, "value")
		var written [keys]string
		check := func(atN2 func(partition int) bool) (count int) {
			t.Helper()
			for k := range keys {
				x, err := n1.Admin().Explain(t.Context(), bucket, []byte(testcluster.Key(k)))
				must(t, err)
				held := map[string]string{}
				for _, r := range x.Copies {
					if held[r.Node] = r.Error; r.Found && len(r.Values) == 1 {
						held[r.Node] = r.Version + " " + r.Values[0].Preview
					}
				}
				written[k] = cmp.Or(written[k], held["n1"])
				want := ""
				if atN2(x.Partition) {
					want = written[k]
					count++
				}
				if !strings.HasSuffix(written[k], fmt.Sprint(" value", k)) || held["n1"] != written[k] || held["n3"] != written[k] || held["n2"] != want {
					t.Fatalf("key %d was %q, and is %q; want %q at n2", k, written[k], held, want)
				}
			}
			return count
		}
		check(func(int) bool { return true })
		restartAfter(t, c, n2, forgetFiles)
		c.Settle()
		check(func(int) bool { return false })
		time.Sleep(inFlight)

		_, moved := repair(t, n3, admin.RepairRequest{Partition: new(one)})
		if back := check(func(p int) bool { return p == one }); moved != back || back == 0 {
			t.Errorf("the repair of a partition with %d records moved %d", back, moved)
		}
		if _, rest := repair(t, n3, admin.RepairRequest{Node: "n2"}); moved+rest != keys {
			t.Errorf("the repairs moved %d and %d records of %d", moved, rest, keys)
		}
		check(func(int) bool { return true })
	})
}

// A wiped replica coordinates writes before it has its records back. The others take none of them for old:
// not beside its earlier writes, not with a context of before, and not over a tombstone (riak's kv679).
func TestWipedReplicaCoordinates(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for name, wipe := range map[string]func(dir string) error{"forgotten files": forgetFiles, "all deleted": os.RemoveAll} {
		t.Run(name, func(t *testing.T) {
			testcluster.Simulate(t, 3, node.Config{CompareEvery: time.Hour}, func(t *testing.T, c *testcluster.Cluster) {
				n1, n2, n3 := c.Node(0), c.Node(1), c.Node(2)
				setBucket(t, n3, bucket, wire.BucketChange{Siblings: new(true)})
				write := func(key, value string, seen codec.Context) {
					t.Helper()
					must(t, n3.KV().Put(t.Context(), bucket, []byte(key), []byte(value), kv.Options{Context: seen}))
				}
				remove := func(key string) {
					t.Helper()
					_, err := n3.KV().Delete(t.Context(), bucket, []byte(key), kv.Options{})
					must(t, err)
				}
				var seen [20]codec.Context
				for i := range seen {
					for v := range 5 {
						write(testcluster.Key(i), fmt.Sprint("v", v), seen[i])
						seen[i] = wantSiblings(t, n3, testcluster.Key(i), fmt.Sprint("v", v))
					}
				}
				write("deleted", "v", codec.Context{})
				remove("deleted")

				n3 = restartAfter(t, c, n3, wipe)
				for i := range seen {
					key := testcluster.Key(i)
					write(key, "new", codec.Context{})
					wantSiblings(t, n1, key, "new", "v4")
					write(key, "mine", seen[i])
					wantSiblings(t, n2, key, "mine", "new")
					remove(key)
					wantSiblings(t, n1, key)
					write(key, "after", codec.Context{})
					wantSiblings(t, n2, key, "after")
				}
				write("deleted", "again", codec.Context{})
				wantSiblings(t, n1, "deleted", "again")
				c.Settle()
			})
		})
	}
}

// wantSiblings compares the sorted values of a key, and returns the context of the read.
func wantSiblings(t *testing.T, n *node.Node, key string, want ...string) codec.Context {
	t.Helper()
	obj, err := n.KV().Get(t.Context(), bucket, []byte(key), kv.Options{})
	var got []string
	for _, s := range obj.Siblings {
		got = append(got, string(s.Value))
	}
	if err == nil && got == nil {
		got = []string{string(obj.Value)}
	}
	if slices.Sort(got); !slices.Equal(got, want) || err != nil && !errors.Is(err, kv.ErrNotFound) {
		t.Fatalf("%s at %s: %q, error %v; want %q", key, n.Name(), got, err, want)
	}
	return obj.Context
}

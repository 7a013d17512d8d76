package e2e

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/backup"
)

// An incremental backup of a few keys reads no partition, while the replicas remember what was written. Either way the
// chain equals a full backup.
func TestIncrementalBackupOfFewKeysReadsNoPartition(t *testing.T) {
	for _, mode := range []string{"exact", "quorum"} {
		t.Run(mode, func(t *testing.T) {
			simulate(t, 3, node.Config{Partitions: 8}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
				if mode == "quorum" {
					rc.ok("bucket", "set", "b", "exact=false")
					c.Settle()
				}
				backUpFewKeys(t, c, rc)
			})
		})
	}
}

func backUpFewKeys(t *testing.T, c *testcluster.Cluster, rc operator) {
	cl := c.Client(client.Config{})
	put := func(prefix string, keys, size int) {
		for i := range keys { // the tag puts them into one partition
			if err := cl.Put(t.Context(), "b", fmt.Append(nil, "{a}", prefix, i), []byte(strings.Repeat("v", size)), client.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
	}
	last := filepath.Join(t.TempDir(), "full")
	increment := func(wantRead int) {
		t.Helper()
		time.Sleep(time.Second) // all replicas have the writes
		next := filepath.Join(t.TempDir(), "next")
		rc.ok("backup", next, "--base", last)
		rc.ok("restore", next, "--verify")
		last = next
		set, err := backup.Open(next)
		if err != nil {
			t.Fatal(err)
		}
		if read := len(set.Services[0].Parts); read != wantRead {
			t.Errorf("%d partitions were read, want %d", read, wantRead)
		}
		if got, want := inBucket(openRecords(t, next), "b"), rc.exported("b"); !maps.Equal(got, want) {
			t.Errorf("the chain's %d records differ from the cluster's %d", len(got), len(want))
		}
	}
	put("large", 12, 100<<10)
	put("small", 20, 1)
	time.Sleep(time.Second)
	rc.ok("backup", last)
	put("small", 40, 2)
	rc.ok("kv", "delete", "-b", "b", "{a}large0")
	increment(0)
	rc.ok("kv", "delete", "-b", "b", "{a}small39")
	increment(0)
	put("large", 12, 101<<10) // too much to remember
	increment(1)
	put("small", 5, 3)
	increment(0)
	c.Restart(c.Node(0))
	c.Settle()
	increment(1)
}

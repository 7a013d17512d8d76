package entities

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
)

// A service without a leader keeps the highest number of each key. Its merge hangs at one number.
const unlucky = 13

var (
	raise   = typed.Command[int, none]{Service: service, Name: "raise"}
	highest = typed.Query[none, int]{Service: service, Name: "highest"}
	peaks   = typed.Cover[none, int]{Service: service, Name: "peaks"}
)

func hangingMerge(hang func()) node.Config {
	numbers := typed.Mergeable[int]{Merge: func(a, b int) int {
		if max(a, b) == unlucky {
			hang()
		}
		return max(a, b)
	}}
	onRaise := func(tx *ringcore.Tx, to int) (none, error) { return none{}, numbers.Put(tx, tx.Key(), to) }
	return config(3, func() ringcore.Vnode {
		return numbers.Vnode(raise.By(onRaise), highest.Of(numbers), peaks.Of(numbers, nil))
	})
}

// withDivergedKey runs a story in which only the first node has the last write of "k", because the others have failed
// to merge it. Whoever reads two replicas runs that merge again. The node must be able to stop afterwards.
func withDivergedKey(t *testing.T, nodes int, story func(*testing.T, *testcluster.Cluster)) {
	withHangs(t, nodes, hangingMerge, func(t *testing.T, c *testcluster.Cluster, _ func()) {
		c.Limit(3 * time.Minute)
		do(t, c, raise, "k", 1)
		time.Sleep(time.Second) // it reaches all replicas
		_, err := raise.Do(t.Context(), c.Node(0), "k", unlucky)
		c.WantError(err)
		awaitWarning(t, c, handlerLimit, `hook "Merge"`, "still runs")
		story(t, c)
		c.Stop(c.Node(0))
	})
}

func TestMergeThatHangsInAQueryStopsNoConnection(t *testing.T) {
	withDivergedKey(t, 2, func(t *testing.T, c *testcluster.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := highest.Do(ctx, c.Node(0), "k", none{})
		c.WantError(err)
		do(t, c, raise, "other", 1) // it needs the connection that has brought the query's last reply
		awaitWarning(t, c, handlerLimit, `query "highest"`, `key "k"`)
	})
}

func TestMergeThatHangsInAListingIsAbandoned(t *testing.T) {
	withDivergedKey(t, 3, func(t *testing.T, c *testcluster.Cluster) {
		_, err := peaks.All(t.Context(), c.Node(0), none{})
		c.WantError(err, `hook "MergeItems"`, `key "k"`)
	})
}

func TestMergeThatHangsInABackupIsAbandoned(t *testing.T) {
	withDivergedKey(t, 3, func(t *testing.T, c *testcluster.Cluster) {
		err := c.TryBackup(c.Node(0), filepath.Join(testenv.MemoryDir(t), "backup"), "")
		c.WantError(err, "Merge", "hangs")
	})
}

func TestMergeThatHangsInARestoreIsAbandoned(t *testing.T) {
	withHangs(t, 1, hangingMerge, func(t *testing.T, c *testcluster.Cluster, _ func()) {
		c.Limit(3 * time.Minute)
		dir := filepath.Join(testenv.MemoryDir(t), "backup")
		do(t, c, raise, "k", 1)
		c.Must(c.TryBackup(c.Node(0), dir, ""))
		do(t, c, raise, "k", unlucky)
		c.WantError(c.TryRestore(c.Node(0), dir), "Merge", "hangs")
		do(t, c, raise, neighbour(c, "k"), 1)
	})
}

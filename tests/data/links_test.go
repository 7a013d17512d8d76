//go:build unix

package data

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// linkedNode is a killed node, one of whose files or folders was then moved and linked. Its files have old values of 30
// keys, and its commit log has new ones.
type linkedNode struct {
	*testcluster.Cluster
	killed       *node.Node
	link, target string
}

// withLink runs a story in which the first match of pattern in the data directory is the link.
func withLink(t *testing.T, pattern string, story func(t *testing.T, c linkedNode)) {
	t.Run(pattern, func(t *testing.T) {
		volume := testenv.MemoryDir(t)
		testcluster.Simulate(t, 1, node.Config{Partitions: 8, Replicas: 1}, func(t *testing.T, c *testcluster.Cluster) {
			c.Fill(30, "old")
			n := c.Restart(c.Node(0))
			c.Fill(30, "new")
			c.Kill(n)
			paths, err := filepath.Glob(filepath.Join(c.Dir(n), pattern))
			c.Must(err)
			story(t, linkedNode{c, n, paths[0], testenv.MoveAndLink(t, paths[0], volume)})
		})
	})
}

// wantRefusal starts the node while the link's target is away.
func (c linkedNode) wantRefusal() {
	c.Must(os.Rename(c.target, c.target+"-away"))
	_, err := c.TryRestart(c.killed)
	c.WantError(err, c.link, c.target, "mount")
	c.Must(os.Rename(c.target+"-away", c.target))
}

func TestAnyPartOfADataDirectoryMayBeALink(t *testing.T) {
	t.Parallel()
	for _, pattern := range []string{
		".", "node.json", "clusters", "clusters/*", "clusters/*/state.json", "clusters/*/raft", "clusters/*/raft/log.bolt",
		"clusters/*/vnodes", "clusters/*/vnodes/journal.bolt", "clusters/*/vnodes/log", "clusters/*/vnodes/kv", "clusters/*/vnodes/kv/*",
	} {
		withLink(t, pattern, func(t *testing.T, c linkedNode) {
			c.wantRefusal()
			n := c.Restart(c.killed)
			c.WantFilled(30, "new", n)
			n = c.Restart(n)
			if _, err := os.Readlink(c.link); err != nil {
				t.Errorf("the link was replaced: %v", err)
			}
			c.Kill(n)
			c.WantFilled(30, "new", c.Restart(n))
		})
	}
}

// The node runs without its volume, serves nothing from the mount point, and has all writes when the volume returns.
func TestLinkToAnEmptyMountPointLosesNothing(t *testing.T) {
	t.Parallel()
	for _, pattern := range []string{"clusters/*/vnodes/log", "clusters/*/vnodes/kv"} {
		withLink(t, pattern, func(_ *testing.T, c linkedNode) {
			c.Must(os.Rename(c.target, c.target+"-away"))
			c.Must(os.Mkdir(c.target, 0o700))
			n := c.Restart(c.killed)
			c.AwaitLevel(n, admin.Unavailable, "not mounted")
			time.Sleep(time.Minute)
			c.Stop(n)
			c.Must(os.RemoveAll(c.target))
			c.Must(os.Rename(c.target+"-away", c.target))
			c.WantFilled(30, "new", c.Restart(c.killed))
		})
	}
}

// A resize would delete the inner folder with the outer one.
func TestLinksIntoOneFolderStopTheStart(t *testing.T) {
	t.Parallel()
	withLink(t, "clusters/*/vnodes", func(t *testing.T, c linkedNode) {
		raft := filepath.Join(filepath.Dir(c.link), "raft")
		testenv.MoveAndLink(t, raft, c.target)
		_, err := c.TryRestart(c.killed)
		c.WantError(err, c.link, raft)
	})
}

func TestResizeFreesOneLinkedFolderAndFillsAnother(t *testing.T) {
	t.Parallel()
	next := testenv.MemoryDir(t)
	withLink(t, "clusters/*/vnodes", func(t *testing.T, c linkedNode) {
		c.Must(os.WriteFile(filepath.Join(c.target, "notes.txt"), nil, 0o600))
		c.Must(os.Symlink(next, c.link+"-16"))
		n := c.Restart(c.killed)
		c.Resize(16)
		testcluster.Eventually(t, "only the operator's file is left", func() error {
			left, err := os.ReadDir(c.target)
			if len(left) != 1 || left[0].Name() != "notes.txt" {
				return fmt.Errorf("there are %v", left)
			}
			return err
		})
		_, err := os.Stat(filepath.Join(next, "kv"))
		c.Must(err)
		c.WantFilled(30, "new", c.Restart(n))
	})
}

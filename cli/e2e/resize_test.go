package e2e

import (
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// commit --wait returns after the switch, and fails with the cause if the cluster gives the resize up.
func TestResizeFromTheCommandLine(t *testing.T) {
	var whileCopying atomic.Pointer[func()]
	hook := func(p wire.Failpoint) error {
		if act := whileCopying.Load(); p == wire.ResizeChunk && act != nil && whileCopying.CompareAndSwap(act, nil) {
			(*act)()
			time.Sleep(3 * time.Second)
		}
		return nil
	}
	simulate(t, 1, node.Config{Partitions: 8, Failpoint: hook}, func(_ *testing.T, c *testcluster.Cluster, rc operator) {
		c.Fill(20, "v")
		rc.ok("cluster", "set", "partitions", "16")
		c.Must(testcluster.Mentions(rc.ok("cluster", "plan"), "partitions: 16", "8 > 16", "resize from 8 to 16 partitions", "all requests wait for about", "COPY"))

		whileCopying.Store(new(func() { c.FillDisk(c.Node(0)) }))
		rc.exits(base.ExitRefused, "the resize was cancelled: n1: its disk has", "cluster", "commit", "--wait")
		c.Heal()
		time.Sleep(3 * time.Second)

		whileCopying.Store(new(func() {}))
		rc.ok("cluster", "set", "partitions", "16")
		_, progress, code := rc.run("cluster", "commit", "--wait")
		c.Must(testcluster.Mentions([]any{code, progress}, "[0 ", "resize from 8 to 16 partitions: copying"))
		rc.awaitOutput(`partitions 16 `, "cluster", "status")
		c.WantFilled(20, "v")
	})
}

// A backup and an export that begin in the pause count the old partitions. Both are complete.
func TestBackupAndExportAcrossAResize(t *testing.T) {
	var paused chan struct{}
	hook := func(p wire.Failpoint) error {
		if p == wire.ResizePaused {
			close(paused)
			time.Sleep(500 * time.Millisecond)
		}
		return nil
	}
	simulate(t, 1, node.Config{Partitions: 8, Failpoint: hook}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		paused = make(chan struct{}) // in the simulation: waiting for any other channel stops its clock
		c.Fill(40, "v")
		c.BeginResize(16)
		<-paused
		exported := make(chan string, 1)
		go func() { lines, _, _ := rc.run("kv", "export"); exported <- lines }()
		out, notes, code := rc.run("backup", filepath.Join(t.TempDir(), "backup"))
		c.Must(testcluster.Mentions([]any{code, out, notes}, "[0 40 records", "the backup begins again"))
		if n := strings.Count(<-exported, "\n"); n != 40 {
			t.Errorf("%d of 40 keys were exported", n)
		}
	})
}

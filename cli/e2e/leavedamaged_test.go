package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// A node whose files are damaged can leave: what cannot be read there comes from the other replicas, and no
// reader notices.
func TestLeaveOfDamagedNode(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 4, node.Config{}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		leaver := c.Node(1)
		c.Fill(storyKeys, "v")
		rc.whileReading(c.Others(leaver), func() {
			c.Stop(leaver) // everything is in the files
			files, err := filepath.Glob(filepath.Join(c.Dir(leaver), "clusters", "*", "vnodes", "kv", "*.bolt"))
			c.Must(err)
			damaged := 0
			for _, file := range files {
				b := mustRead(t, file)
				for _, at := range regexp.MustCompile(`key\d+`).FindAllIndex(b, -1) {
					b[at[0]+testenv.Rand(t).IntN(at[1]-at[0])] ^= 1 << testenv.Rand(t).IntN(8)
					damaged++
				}
				c.Must(os.WriteFile(file, b, 0o600))
			}
			if damaged == 0 {
				t.Fatal("nothing was damaged")
			}
			leaver = c.Restart(leaver)
			rc.ok("cluster", "leave", leaver.Name(), "--commit")
			awaitLeft(c, leaver)
			c.Settle()
		})
		rc.wantFilled("r=all")
	})
}

// A node whose disk becomes read-only ends instead of refusing requests, and the others serve on.
func TestOneReadOnlyDiskOfThree(t *testing.T) {
	testenv.SlowUnderRace(t)
	simulate(t, 3, node.Config{}, func(_ *testing.T, c *testcluster.Cluster, rc operator) {
		n3 := c.Node(2)
		c.Fill(storyKeys, "v")
		rc.whileReading(c.Others(n3), func() {
			c.Machine(n3).SetDisk(func(d *sim.Disk) {
				d.Fault = func(op, _ string) error {
					if op == "read" || op == "open" {
						return nil
					}
					return syscall.EROFS
				}
			})
			c.Fill(storyKeys, "v")
			c.AwaitStop(n3)
			c.WantError(n3.Err(), "read-only file system")
			c.Fill(storyKeys, "v")
		})
		c.Crash(n3)
		c.Heal()
		c.Restart(n3)
		c.Settle()
		rc.wantFilled("r=all")
	})
}

// The kernel takes the file system for one with errors, after which even files that are open for writing may only
// be read. The node ends, and starts with its data once the disk is mounted again.
func TestReadOnlyDisk(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	disk, mount := ownDisk(t)
	n1 := startProcess(t, "n1", "--partitions", "8", "--data-dir", filepath.Join(disk, "n1"))
	n1.ok("kv", "put", "before", "v")
	if out, err := exec.Command("mount", "-o", "remount,abort", disk).CombinedOutput(); err != nil {
		t.Skipf("the file system cannot be made read-only: %v: %s", err, out)
	}
	if out, _, code := n1.ringcore("kv", "put", "after", "v"); code == base.ExitOK {
		t.Errorf("a put on a read-only disk: %s", out)
	}
	mustEndForLog(t, n1)
	unmount(t, disk)
	if err := mount("loop"); err != nil {
		t.Fatal(err)
	}
	n1.restart()
	if got := n1.ok("kv", "get", "before"); got != "v" {
		t.Errorf("afterwards: %q", got)
	}
}

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// A full disk: clear errors, reads all the time, then room, then normal service
// without a restart; nothing acknowledged is missing, also after a kill.
func TestFullDisk(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	disk := smallDisk(t, 64)
	p := startProcess(t, "n1", "--partitions", "8", "--replicas", "1", "--data-dir", filepath.Join(disk, "n1"))
	p.ok("kv", "put", "small", "good")
	f := newFiller(t, p.addr, 16<<10)

	// A disk that fills up, with writes.
	free := ballast(t, disk, 16<<20)
	f.fillUp(p, filepath.Join(disk, "n1"))
	if len(f.acked) < 250 {
		t.Errorf("only %d keys fit", len(f.acked))
	}
	mustBeFull(t, p)
	f.check(t.Context())
	free()
	f.goesOn("with room, writes go on")
	p.awaitCheck("disk", true)

	// Others take it to the last byte, while it writes.
	ctx, cancel := context.WithCancel(t.Context())
	refusals := make(chan []error, 1)
	go func() { refusals <- f.run(ctx) }()
	free = ballast(t, disk, 0)
	f.mustRefuse(<-refusals)
	cancel()
	p.awaitNoRoom(disk)
	mustBeFull(t, p)
	f.check(t.Context())
	free()
	f.goesOn("after the last byte, writes go on")
	if ok, detail := p.check("log"); !ok {
		t.Error(detail)
	}
	if ok, detail := p.check("stores"); !ok {
		t.Error(detail)
	}
	for _, text := range []string{"commit log failed", "store failed", "panic"} {
		if strings.Contains(p.said(), text) {
			t.Errorf("%s:\n%s", text, p.said())
		}
	}

	// It can be stopped while the disk is full: what is not in the files is in the log.
	free = ballast(t, disk, 0)
	if err := p.proc.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	select {
	case <-p.proc.Exited():
		t.Logf("stopped on a full disk: exit %d", p.proc.Cmd.ProcessState.ExitCode())
	case <-time.After(30 * time.Second):
		t.Fatalf("it does not stop:\n%s", p.said())
	}
	free()
	p.restart()
	f.check(t.Context())
	f.goesOn("after a stop on a full disk, writes go on")

	// Nothing is missing after a kill. With a little room it starts and serves reads.
	p.kill()
	free = ballast(t, disk, 0)
	giveBack(t, disk, 5<<20)
	p.restart()
	mustBeFull(t, p)
	f.check(t.Context())
	p.kill()
	free()

	// A start on a disk with no room at all does no harm.
	free = ballast(t, disk, 0)
	p.start(p.places()...)
	select {
	case <-p.proc.Ready():
		f.check(t.Context())
		t.Log("a start on a full disk serves reads")
		p.kill()
	case <-p.proc.Exited():
		if code := p.proc.Cmd.ProcessState.ExitCode(); code != base.ExitFailed || !strings.Contains(p.said(), "no space left on device") ||
			!strings.Contains(p.said(), "make room on it and start again") {
			t.Errorf("exit %d:\n%s", code, p.said())
		}
		t.Log("a start on a full disk says so")
	case <-time.After(30 * time.Second):
		t.Fatalf("neither ready nor ended:\n%s", p.said())
	}
	free()
	p.restart()
	f.check(t.Context())
	f.goesOn("after the start, writes go on")
}

// A full disk is relieved by another node, which joins and takes partitions.
func TestFullDiskIsRelieved(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	disk := smallDisk(t, 48)
	n1 := startProcess(t, "n1", "--partitions", "8", "--replicas", "1", "--data-dir", filepath.Join(disk, "n1"))
	n1.ok("kv", "put", "small", "good")
	f := newFiller(t, n1.addr, 16<<10)
	f.fillUp(n1, filepath.Join(disk, "n1"))
	mustBeFull(t, n1)
	n2 := startProcess(t, "n2", "--join", n1.addr)
	settle(t, n1, n2)
	n1.awaitCheck("disk", true)
	for range 50 { // some of them are n1's
		f.goesOn("with half of the partitions, writes go on")
	}
	f.check(t.Context())
}

// With three replicas one full disk costs nothing: its node passes commands on, the
// others acknowledge, and it catches up when it has room.
func TestOneFullDiskOfThree(t *testing.T) {
	simulate(t, 3, node.Config{Partitions: 8, Buckets: "quorum"}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		n1, n3 := c.Node(0), c.Node(2)
		rc = rc.at(n1)
		c.Put("small", "good")
		c.Machine(n3).SetDisk(func(d *sim.Disk) { d.Free = 0 })
		rc.at(n3).awaitCheck("disk", false)
		for i := range 60 {
			c.PutAt(c.Node(i%3), testcluster.Key(i), fmt.Sprint("v", i))
		}
		if status, body := rc.http(http.MethodPut, "/v1/kv/default/all?w=3", "x"); status != http.StatusServiceUnavailable ||
			testcluster.Mentions(body, "quorum_not_met", "the disk has 0 B free") != nil {
			t.Errorf("a put for all three replicas: %d %s", status, body)
		}

		// The others elect a leader meanwhile, and reads need no room. A vote overwrites pages of raft's log, which
		// a simulated disk allows from one free byte on.
		c.Machine(n3).SetDisk(func(d *sim.Disk) { d.Free = 1 })
		c.Crash(n1)
		for _, n := range c.Nodes() {
			awaitView(rc.at(n), "/v1/members", "there is a leader", func(list []admin.MemberView) bool {
				return slices.ContainsFunc(list, func(m admin.MemberView) bool { return m.Leader && m.Name != "n1" })
			})
			rc.at(n).awaitCheck("leader", true)
		}
		c.WantFilled(60, "v", n3)

		c.Heal()
		rc.at(n3).awaitCheck("disk", true)
		c.Restart(n1)
		c.Settle()
		rc.eventually("kv", "put", "all", "y", "--w", "3")
		c.Crash(n1) // a quorum is n2 and n3 now
		c.WantFilled(60, "v", n3)
	})
}

// Writes go on within five seconds after there is room, whether the disk was nearly full or had no byte left.
func TestWritesResumeSoonAfterAFullDisk(t *testing.T) {
	simulate(t, 1, node.Config{Partitions: 8, Replicas: 1}, func(t *testing.T, c *testcluster.Cluster, rc operator) {
		put := func() error { return rc.input(strings.Repeat("v", 64<<10)).try("kv", "put", "k", "-") }
		for _, free := range []int64{sim.DiskSize / 100, 0} {
			c.Machine(c.Node(0)).SetDisk(func(d *sim.Disk) { d.Free = free })
			testcluster.Eventually(t, "writes are refused", func() error {
				time.Sleep(200 * time.Millisecond)
				return testcluster.Mentions(put(), "disk_full")
			})
			time.Sleep(30 * time.Second) // for any backoff to grow
			c.Heal()
			testcluster.Within(t, 5*time.Second, "writes go on", put)
		}
	})
}

// awaitCheck waits until the node is ready, and one of the checks of /readyz has that result.
func (rc operator) awaitCheck(name string, want bool) {
	rc.t.Helper()
	type readiness struct{ Checks []admin.Check }
	awaitView(rc, "/readyz", fmt.Sprint("the check ", name, " is ", want), func(r readiness) bool {
		return slices.ContainsFunc(r.Checks, func(c admin.Check) bool { return c.Name == name && c.OK == want })
	})
}

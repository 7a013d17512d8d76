package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// TestSoakSlow is make soak NAME=slow. Of three processes in three zones, one gets a slow link and then a slow disk. Status
// must name it with the cause, puts must become fast again, and it must return when it is healed.
func TestSoakSlow(t *testing.T) {
	testenv.Soak(t, "slow")
	b := &testbed{t: t, lan: newLAN(t, lanClient, lanNode(0), lanNode(1), lanNode(2))}
	disk := newLoopDisk(t)
	first := b.start("--zone", "a")
	b.start("--zone", "b", "--join", first.addr)
	victim := b.start("--zone", "c", "--join", first.addr, "--data-dir", filepath.Join(disk.dir, "n3"))
	b.awaitHealthy()
	c := b.client()
	// slowPuts puts keys of all partitions for two seconds, and returns the time that a tenth of them exceed.
	slowPuts := func() time.Duration {
		var took []time.Duration
		for end := time.Now().Add(2 * time.Second); time.Now().Before(end) || len(took) < 20; time.Sleep(5 * time.Millisecond) {
			began := time.Now()
			if err := c.Put(t.Context(), "default", fmt.Append(nil, len(took)), nil, client.WriteOptions{}); err != nil {
				t.Error(err)
			}
			took = append(took, time.Since(began))
		}
		slices.Sort(took)
		return took[len(took)*9/10]
	}
	// await puts until status says just that of the victim's slowness, and nothing of the others'.
	await := func(t *testing.T, cause string) (worst time.Duration) {
		began := time.Now()
		until(t, "the slow nodes are as expected", func() error {
			worst = max(worst, slowPuts())
			var s admin.StatusView
			err := first.get("/v1/cluster/status", &s)
			for _, m := range s.Members {
				if want := cause != "" && m.Name == victim.name; want != (m.Slow != nil) || want && m.Slow.Cause != cause {
					err = errors.Join(err, fmt.Errorf("%s is slow: %+v", m.Name, m.Slow))
				}
			}
			if err == nil {
				t.Logf("after %v: %s %q", time.Since(began).Round(time.Second), s.Level, s.Reasons)
			}
			return err
		})
		return worst
	}
	slowDisk := func(*testbed, *process) func() { return disk.throttle(victim) }
	for cause, inject := range map[string]func(*testbed, *process) func(){"link": links(slowLink, slowLink, true), "disk": slowDisk} {
		before := max(slowPuts(), slowPuts(), slowPuts())
		heal := inject(b, victim)
		during := await(t, cause)
		slowPuts() // leadership moves
		avoided := slowPuts()
		t.Logf("slow %s: the p90 of puts is %v before, %v until it is found, and %v then", cause, before, during, avoided)
		if avoided > time.Duration(slowLink)/2 { // a write to the slow disk takes as long
			t.Errorf("puts still wait for the slow %s", cause)
		}
		heal()
		await(t, "")
	}
}

// loopDisk is a file system on a loop device.
type loopDisk struct {
	t           *testing.T
	dir, device string // its major:minor
}

func newLoopDisk(t *testing.T) *loopDisk {
	d, image := &loopDisk{t: t, dir: t.TempDir()}, filepath.Join(t.TempDir(), "image")
	const script = `truncate -s 2G "$0" && mkfs.ext4 -q "$0" && mount -o loop "$0" "$1" && mountpoint -d "$1"`
	out, err := exec.Command("sh", "-c", script, image, d.dir).CombinedOutput()
	if err != nil {
		t.Skipf("no loop device can be mounted here: %v: %s", err, out)
	}
	t.Cleanup(func() { unmount(t, d.dir) })
	d.device = strings.TrimSpace(string(out))
	return d
}

// throttle allows p ten writes a second to d, in a cgroup of its own, of version 1 or 2.
func (d *loopDisk) throttle(p *process) (heal func()) {
	root, file, limit := "/sys/fs/cgroup/blkio", "blkio.throttle.write_iops_device", " 10"
	if _, err := os.Stat(root); err != nil {
		root, file, limit = "/sys/fs/cgroup", "io.max", " wiops=10"
	}
	group, err := os.MkdirTemp(root, "ringcore-test")
	write := func(dir, file, text string) error { return os.WriteFile(filepath.Join(dir, file), []byte(text), 0) }
	pid := strconv.Itoa(p.proc.PID())
	if err != nil {
		d.t.Skipf("no cgroup can be made here: %v", err)
	}
	heal = sync.OnceFunc(func() {
		_ = write(root, "cgroup.procs", pid) // it may have ended
		if err := os.Remove(group); err != nil {
			d.t.Error(err)
		}
	})
	d.t.Cleanup(heal)
	if err := errors.Join(write(group, file, d.device+limit), write(group, "cgroup.procs", pid)); err != nil {
		d.t.Skipf("no disk can be throttled here: %v", err)
	}
	return heal
}

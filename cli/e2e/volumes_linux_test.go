package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// These tests take volumes from real processes, and give them old ones. tests/files has all cases, in the simulator.

// shell runs a script in which $1 and so on are args.
func (p *process) shell(script string, args ...string) {
	p.t.Helper()
	if out, err := exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...).CombinedOutput(); err != nil {
		p.t.Fatalf("%s: %v: %s", script, err, out)
	}
}

// unmount leaves an empty folder in the place of one of p's, and returns how to bring that back.
func (p *process) unmount(name string) (mount func()) {
	volume := filepath.Join(p.t.TempDir(), "volume")
	p.shell(`mv "$1" "$2"; mkdir "$1"`, p.file(name), volume)
	return func() { p.shell(`rm -r "$1"; mv "$2" "$1"`, p.file(name), volume) }
}

// countKeys reads the keys with a prefix, and counts those that are found and those that are denied.
func countKeys(p *process, prefix string) (found, denied int) {
	for i := range harmedKeys {
		switch status, _, _ := kvRequest(p, http.MethodGet, fmt.Sprint(prefix, i, "?timeout=100ms"), ""); status {
		case http.StatusOK:
			found++
		case http.StatusNotFound:
			denied++
		}
	}
	return found, denied
}

func wantNoneDenied(p *process, prefix string) {
	p.t.Helper()
	if _, denied := countKeys(p, prefix); denied > 0 {
		p.t.Fatalf("%s denies %d of %d acknowledged keys", p.name, denied, harmedKeys)
	}
}

// failedChecks returns what p's status says of the checks that fail.
func failedChecks(p *process) (details string) {
	p.t.Helper()
	var s admin.StatusView
	p.must(p.get("/v1/cluster/status", &s))
	for _, check := range s.Checks {
		details += check.Detail + "\n"
	}
	return details
}

// All nodes crash, and run without the volume of their records. The status' advice loses none of the unflushed writes.
func TestVolumesOfRecordsReturnAfterACrash(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	withRecords(t, func(n1, n2, n3 *process) {
		all := []*process{n1, n2, n3}
		saved(t, all...)
		var mounts []func()
		for _, p := range all {
			p.kill()
		}
		for _, p := range all {
			mounts = append(mounts, p.unmount("vnodes/kv"))
			p.restart()
		}
		awaitLevel(n1, admin.Unavailable, "put them back")
		detail := failedChecks(n1)
		for i, p := range all {
			p.stop()
			mounts[i]()
		}
		for _, p := range all {
			p.restart()
		}
		awaitLevel(n1, admin.Healthy)
		wantKeys(n1, "a")
		if !strings.Contains(detail, "the commit log is kept") {
			t.Errorf("the status did not say that the log grows: %s", detail)
		}
	})
}

// n3 acknowledges writes without the volume of its records. Back on that, it makes no majority with n2, which missed them.
func TestVolumeOfRecordsMountedLate(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	withRecords(t, func(n1, n2, n3 *process) {
		n3.stop()
		mount := n3.unmount("vnodes/kv")
		n3.restart()
		awaitLevel(n3, admin.Healthy)
		awaitLevel(n1, admin.Healthy)
		n2.stop()
		putKeys(n1, "b")
		n3.stop()
		n1.stop()
		mount()
		n2.restart()
		n3.restart()
		until(t, "n2 and n3 have met", func() error {
			var s admin.StatusView
			isLeader := func(m admin.MemberView) bool { return m.Leader }
			if err := n2.get("/v1/cluster/status", &s); err != nil || !slices.ContainsFunc(s.Members, isLeader) {
				return fmt.Errorf("raft has no leader: %w", err)
			}
			return nil
		})
		wantNoneDenied(n2, "b")
		n1.restart()
		awaitLevel(n3, admin.Healthy)
		wantKeys(n3, "a")
		wantKeys(n3, "b")
	})
}

// A lone node does not answer from an old file until the operator has accepted that, and then names the partition.
func TestOldFileOfALoneProcess(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := startProcess(t, "n1", "--partitions", "8")
	putKeys(p, "a")
	p.stop()
	file, old := p.file("vnodes/kv/p0003.bolt"), filepath.Join(t.TempDir(), "old")
	p.shell(`cp "$1" "$2"`, file, old)
	p.restart()
	putKeys(p, "b")
	p.stop()
	p.restart()
	p.stop() // the log is trimmed
	p.shell(`cp "$1" "$2"`, old, file)
	p.restart()
	wantNoneDenied(p, "b")
	awaitLevel(p, admin.Unavailable)
	for _, words := range []string{"kv/p0003.bolt", "an older copy", "once with --accept-loss"} {
		if detail := failedChecks(p); !strings.Contains(detail, words) {
			t.Errorf("the status lacks %q: %s", words, detail)
		}
	}
	acceptLossOnce(p, "partition 3 ")
	wantKeys(p, "a")
}

// acceptLossOnce restarts p with --accept-loss, and checks that its status then has the words. It writes the keys c0 to c39,
// which must outlast a crash and a start without that flag.
func acceptLossOnce(p *process, words string) {
	p.t.Helper()
	p.kill()
	p.start(append(p.places(), "--accept-loss")...)
	p.awaitReady()
	wantKeys(p, "a")
	awaitLevel(p, admin.Healthy)
	if status := p.ok("cluster", "status"); !strings.Contains(status, words) || !strings.Contains(status, "part of a transaction") {
		p.t.Errorf("the status lacks %q:\n%s", words, status)
	}
	putKeys(p, "c")
	p.kill()
	p.restart()
	wantKeys(p, "c")
}

// A lone node's commit log lacks its end, as in a copy that was made while the node ran.
func TestLoneProcessLacksTheEndOfItsLog(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := startProcess(t, "n1", "--partitions", "8")
	putKeys(p, "a")
	log, old := p.file("vnodes/log"), filepath.Join(t.TempDir(), "old")
	p.shell(`cp -a "$1" "$2"`, log, old)
	putKeys(p, "b")
	p.kill()
	p.restart()
	putKeys(p, "b") // after the start's receipt
	p.awaitReceipt()
	p.kill()
	p.shell(`rm -r "$1"; cp -a "$2" "$1"`, log, old)
	p.restart()
	wantNoneDenied(p, "b")
	acceptLossOnce(p, "partitions 0, 1, 2")
}

// awaitReceipt waits until p has renewed the mark of its vnodes' folder, which comes with a receipt for the commit log.
func (p *process) awaitReceipt() {
	p.t.Helper()
	until(p.t, "the folder is marked", func() error {
		identity, err := os.ReadFile(filepath.Join(p.dir(), "node.json"))
		p.must(err)
		journal, err := os.ReadFile(p.file("vnodes/journal.bolt"))
		p.must(err)
		_, rest, _ := strings.Cut(string(identity), `"incarnation": `)
		start, _, _ := strings.Cut(rest, ",")
		if !strings.Contains(string(journal), `"start":`+start+"}") {
			return fmt.Errorf("the journal has no mark of start %s", start)
		}
		return nil
	})
}

// An older copy is written over the commit log of a running node. The writes before and after that outlast a crash.
func TestOldLogCopiedUnderAProcess(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := startProcess(t, "n1", "--partitions", "8")
	putKeys(p, "a")
	log, old := p.file("vnodes/log"), filepath.Join(t.TempDir(), "old")
	p.shell(`cp -a "$1" "$2"`, log, old)
	putKeys(p, "b")
	freeze(p) // so that it never sees the file truncated
	p.shell(`cp "$2"/*.segment "$1"`, log, old)
	thaw(p)
	putKeys(p, "c")
	until(t, "the node has left the segment", func() error {
		if _, err := os.Stat(filepath.Join(log, "0000000000000001.segment")); err == nil {
			return errors.New("it is still there")
		}
		return nil
	})
	p.kill()
	p.restart()
	for _, prefix := range []string{"a", "b", "c"} {
		wantKeys(p, prefix)
	}
}

// A directory is moved in the ways that the manual allows. A plain rsync skips a file whose size and time it takes for
// unchanged: the refusal names that, and its advice works.
func TestDirectoryOfAProcessIsMoved(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	if _, err := exec.LookPath("rsync"); err != nil {
		t.Skip("rsync is not installed")
	}
	p := startProcess(t, "n1", "--partitions", "8")
	const exchange = `; mv "$1" "$3"; mv "$2" "$1"`
	elsewhere := func() string { return filepath.Join(t.TempDir(), "n1") }
	for i, script := range []string{`cp -a "$1" "$2"`, `mkdir "$2"; tar -C "$1" -cf - . | tar -C "$2" -xf -`} {
		putKeys(p, fmt.Sprint("k", i))
		p.stop()
		p.shell(script+exchange, p.dir(), elsewhere(), elsewhere())
		p.restart()
		wantKeys(p, fmt.Sprint("k", i))
	}
	target, source := elsewhere(), elsewhere()
	p.shell(`rsync -a "$1"/ "$2"/ || [ $? = 24 ]`, p.dir(), target) // files may vanish under this first pass
	putKeys(p, "a")
	p.stop()
	// Of the files that have changed since, only the journal has done so within the second of the first pass.
	p.shell(`find "$2" -exec touch -d 2020-01-01 {} +
		cd "$1"; j=$(echo clusters/*/vnodes/journal.bolt); truncate -r $j "$2"/$j; touch -r $j "$2"/$j`, p.dir(), target)
	p.shell(`rsync -a --delete "$1"/ "$2"/`+exchange, p.dir(), target, source)
	p.start(p.places()...)
	p.awaitExit(base.ExitFailed)
	const advice = "rsync -a --checksum --delete"
	if !strings.Contains(p.said(), advice) {
		t.Fatalf("the refusal does not name rsync:\n%s", p.said())
	}
	p.shell(advice+` "$1"/ "$2"/`, source, p.dir())
	p.restart()
	awaitLevel(p, admin.Healthy)
	wantKeys(p, "a")
}

// The disks fill before the nodes have renewed the marks of their folders. Exact deletes still pass.
func TestDisksFillRightAfterAStart(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	disk := smallDisk(t, 64)
	n1 := startProcess(t, "n1", "--partitions", "8", "--data-dir", filepath.Join(disk, "n1"))
	n2 := startProcess(t, "n2", "--join", n1.addr, "--data-dir", filepath.Join(disk, "n2"))
	settle(t, n1, n2)
	awaitLevel(n1, admin.Healthy)
	putKeys(n1, "a")
	n2.stop()
	n2.restart()
	freeze(n2)
	defer ballast(t, disk, 0)()
	thaw(n2)
	for i := range harmedKeys {
		if status, body, err := kvRequest(n1, http.MethodDelete, fmt.Sprint("a", i, "?timeout=20s"), ""); status/100 != 2 {
			t.Fatalf("delete a%d: %d %s %v", i, status, body, err)
		}
	}
}

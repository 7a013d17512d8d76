package e2e

import (
	"bytes"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// These tests harm the files of real processes, and run the advice in a shell. tests/files has many more cases.

const harmedKeys = 40

// withRecords runs a test with three nodes that have the keys a0 to a39.
func withRecords(t *testing.T, test func(n1, n2, n3 *process)) {
	n1 := startProcess(t, "n1", "--partitions", "8")
	n2, n3 := startProcess(t, "n2", "--join", n1.addr), startProcess(t, "n3", "--join", n1.addr)
	settle(t, n1, n2, n3)
	awaitLevel(n1, admin.Healthy)
	putKeys(n1, "a")
	test(n1, n2, n3)
}

func putKeys(p *process, prefix string) {
	for i := range harmedKeys {
		until(p.t, "a put", func() error { return tryPut(p, fmt.Sprint(prefix, i), prefix) })
	}
}

func wantKeys(p *process, prefix string) {
	p.t.Helper()
	for i := range harmedKeys {
		if got := get(p.t, p, fmt.Sprint(prefix, i)); got != prefix {
			p.t.Fatalf("%s%d is %q", prefix, i, got)
		}
	}
}

// awaitLevel returns the advice of p's status, once that has the level and the advice has the words.
func awaitLevel(p *process, level string, words ...string) (advice string) {
	p.t.Helper()
	until(p.t, "the status is "+level, func() error {
		var s admin.StatusView
		if err := p.get("/v1/cluster/status", &s); err != nil {
			return err
		}
		advice = ""
		for _, w := range s.Waiting {
			advice += w.Help + "; "
		}
		if s.Level != level || !strings.Contains(advice, strings.Join(words, "")) {
			return fmt.Errorf("it is %s: %q, %s", s.Level, s.Reasons, advice)
		}
		return nil
	})
	return advice
}

// file returns the path of something in the folder of p's cluster.
func (p *process) file(name string) string {
	folders, err := filepath.Glob(filepath.Join(p.dir(), "clusters", "*"))
	if err != nil || len(folders) != 1 {
		p.t.Fatalf("%v, %v", folders, err)
	}
	return filepath.Join(folders[0], name)
}

func (p *process) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// runAdvice runs the command in advice that begins with prefix.
func runAdvice(t *testing.T, advice, prefix string) {
	t.Helper()
	commands := regexp.MustCompile(prefix+`[^;\n]*`).FindAllString(advice, -1)
	if len(commands) == 0 {
		t.Fatalf("there is no %q in %s", prefix, advice)
	}
	if out, err := exec.Command("sh", "-c", commands[len(commands)-1]).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", commands[len(commands)-1], err, out)
	}
}

func TestVolumeMountedLate(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	withRecords(t, func(n1, n2, n3 *process) {
		volume, mountPoint := filepath.Join(t.TempDir(), "volume"), t.TempDir()
		n3.stop()
		n3.must(os.Rename(n3.file("vnodes"), volume))
		n3.must(os.Symlink(mountPoint, n3.file("vnodes")))
		n3.restart()
		awaitLevel(n1, admin.Healthy)
		n2.stop()
		putKeys(n1, "b")
		n1.stop()
		n3.stop()
		n3.must(os.RemoveAll(mountPoint))
		n3.must(os.Rename(volume, mountPoint))
		n2.restart()
		n3.restart()
		awaitLevel(n2, admin.Unavailable)
		for i := range harmedKeys {
			if status, body, _ := kvRequest(n2, http.MethodGet, fmt.Sprint("b", i, "?timeout=100ms"), ""); status == http.StatusNotFound {
				t.Fatalf("b%d: %s", i, body)
			}
		}
		n1.restart()
		awaitLevel(n3, admin.Healthy)
		wantKeys(n3, "a")
		wantKeys(n3, "b")
	})
}

// n3 heals from each harm by itself, and then has the others' metadata and all records.
func TestOneNodeHealsItsFiles(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	withRecords(t, func(n1, n2, n3 *process) {
		n1.ok("bucket", "set", "orders", "siblings=true")
		saved(t, n1, n2, n3)
		rewrite := func(name string, change func([]byte) []byte) {
			b, err := os.ReadFile(n3.file(name))
			n3.must(err)
			n3.must(os.WriteFile(n3.file(name), change(b), 0o600))
		}
		for i, harm := range []func(){
			func() {
				rewrite("raft/log.bolt", func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("orders"), []byte("nrders")) })
			},
			func() { n3.must(os.Truncate(n3.file("raft/log.bolt"), 16384)) },
			func() {
				rewrite("raft/log.bolt", func(b []byte) []byte { return append(make([]byte, 4096), b[4096:]...) })
			},
			func() { n3.must(os.Truncate(n3.file("state.json"), 0)) },
			func() { n3.must(os.Truncate(n3.file("vnodes/journal.bolt"), 0)) },
		} {
			n3.stop()
			harm()
			n3.restart()
			awaitLevel(n3, admin.Healthy)
			n3.ok("bucket", "set", fmt.Sprint("after", i), "siblings=true")
			saved(t, n3, n1, n2)
			if got, want := n3.ok("bucket", "list"), n1.ok("bucket", "list"); got != want || !strings.Contains(got, "orders") {
				t.Fatalf("after harm %d, n3 lists\n%s\nand n1\n%s", i, got, want)
			}
			wantKeys(n3, "a")
		}
		n3.stop()
		n3.must(os.Truncate(filepath.Join(n3.dir(), "node.json"), 7))
		n3.start(n3.places()...)
		n3.awaitExit(base.ExitFailed)
		runAdvice(t, n3.said(), "echo ")
		n3.restart()
		awaitLevel(n3, admin.Healthy)
	})
}

func TestDataDirectoryEmptiedUnderAProcess(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	withRecords(t, func(n1, _, n3 *process) {
		if out, err := exec.Command("sh", "-c", `rm -rf "$0"/*`, n3.dir()).CombinedOutput(); err != nil {
			t.Logf("rm: %v: %s", err, out) // the node may have written a file meanwhile
		}
		n3.awaitExit(base.ExitFailed)
		if !strings.Contains(n3.said(), "was deleted, replaced or truncated while the node was using it") {
			t.Errorf("n3 said:\n%s", n3.said())
		}
		if _, stderr, code := n1.ringcore("node", "drain", "n1"); code != base.ExitRefused {
			t.Errorf("a drain of n1 exits with %d: %s", code, stderr)
		}
	})
}

// The status prints a recovery that works while the other nodes run. Run by root, it leaves the files to their owner.
func TestRaftsFolderLostOnAllProcesses(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	withRecords(t, func(n1, n2, n3 *process) {
		all := []*process{n1, n2, n3}
		restartAfter := func(remove string) {
			for _, p := range all {
				p.stop()
				p.must(os.RemoveAll(p.file(remove)))
			}
			for _, p := range all {
				p.restart()
			}
		}
		saved(t, all...)
		restartAfter("raft")
		advice := awaitLevel(n1, admin.Degraded, "n1, n2, n3 lost raft's log")
		n1.stop()
		owner := os.Geteuid()
		if owner == 0 {
			owner = 65534
			n1.must(filepath.WalkDir(n1.dir(), func(path string, _ fs.DirEntry, _ error) error { return os.Chown(path, owner, owner) }))
		}
		runAdvice(t, advice, "ringcore recover")
		if info, err := os.Stat(n1.file("state.json")); err != nil || int(info.Sys().(*syscall.Stat_t).Uid) != owner {
			t.Errorf("state.json is not that of user %d any more: %v", owner, err)
		}
		n1.restart()
		awaitLevel(n1, admin.Healthy)
		n2.ok("bucket", "set", "orders", "siblings=true")
		wantKeys(n3, "a")

		restartAfter("vnodes/kv")
		awaitLevel(n1, admin.Unavailable, "records are lost")
	})
}

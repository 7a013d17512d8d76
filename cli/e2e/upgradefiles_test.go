package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/release"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// releasedBinary returns the binary of an earlier release.
func releasedBinary(t *testing.T, number int) string {
	testenv.Program(t, "ringcore-*", "make compat NAME=upgrade")
	for _, binary := range testenv.Programs("ringcore-*") {
		var build base.Build
		out, err := exec.Command(binary, "version", "-o", "json").Output()
		if err == nil && json.Unmarshal(out, &build) == nil && build.Release == number {
			return binary
		}
	}
	t.Skipf("it needs release %d: make compat NAME=upgrade without FROM runs it", number)
	return ""
}

// littleMemory makes the memtables so small that a few writes fill them.
const littleMemory = "GOMEMLIMIT=128MiB"

// smallCluster is n nodes of one binary, with exact buckets.
func smallCluster(t *testing.T, n int, binary string) (nodes []*process) {
	t.Helper()
	for i := range n {
		name := fmt.Sprint("n", i+1)
		p := &process{t: t, name: name, args: []string{"--name", name, "--data-dir", filepath.Join(t.TempDir(), name), "--partitions", "8", "--log-level", "warn"}}
		if i > 0 {
			p.args = append(p.args, "--join", nodes[0].addr)
		}
		p.with(binary, littleMemory)
		p.start("--addr", freeAddr(t))
		p.awaitReady()
		t.Cleanup(p.kill)
		nodes = append(nodes, p)
	}
	awaitWhole(t, nodes)
	return nodes
}

// awaitWhole waits until each node finds the cluster healthy, with all its voters and no failing check.
func awaitWhole(t *testing.T, nodes []*process) {
	t.Helper()
	settle(t, nodes...)
	for _, p := range nodes {
		until(t, "the cluster is whole at "+p.name, func() error {
			var s admin.StatusView
			if err := p.get("/v1/cluster/status", &s); err != nil {
				return err
			}
			voters := slices.DeleteFunc(slices.Clone(s.Members), func(m admin.MemberView) bool { return !m.Voter })
			if !s.Healthy || len(s.Checks) > 0 || len(voters) < min(len(nodes), 3) {
				return fmt.Errorf("%d voters, %q, %+v", len(voters), s.Reasons, s.Checks)
			}
			return nil
		})
	}
}

// mover is a way to move a data directory: shell commands that get the old and the new path.
type mover struct{ name, whileRunning, afterStop string }

var (
	byCopy  = mover{name: "cp", afterStop: `cp -a "$1" "$2"`}
	byTar   = mover{name: "tar", afterStop: `mkdir "$2" && tar -C "$1" -c . | tar -C "$2" -x`}
	byRsync = mover{
		name:         "rsync",
		whileRunning: `rsync -a "$1/" "$2"; case $? in 0 | 23 | 24) ;; *) false ;; esac`, // a file may shrink or vanish meanwhile
		afterStop:    `rsync -a --delete --checksum "$1/" "$2"`,
	}
)

// move ends all nodes, and moves their directories.
func (m mover) move(t *testing.T, nodes []*process, end func(*process)) {
	t.Helper()
	target := t.TempDir()
	run := func(script string, p *process) {
		if out, err := exec.Command("sh", "-c", script, "sh", p.dir(), filepath.Join(target, p.name)).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}
	for _, p := range nodes {
		run(m.whileRunning, p)
	}
	for _, p := range nodes {
		end(p)
	}
	for _, p := range nodes {
		run(m.afterStop, p)
		if err := os.RemoveAll(p.dir()); err != nil {
			t.Fatal(err)
		}
		p.args[slices.Index(p.args, "--data-dir")+1] = filepath.Join(target, p.name)
	}
}

// Each release keeps notes on its files that the other does not know, and a copy gives each file a new identity. None of
// that may look like a loss. All nodes end together, so none can heal from another without its being seen.
func TestUpgradeKeepsFiles(t *testing.T) {
	old := releasedBinary(t, release.Current-1)
	if _, err := exec.LookPath("rsync"); err != nil {
		t.Skip("it needs rsync")
	}
	const today = ""
	stop, kill := (*process).stop, (*process).kill
	for _, size := range []int{1, 4} { // the fourth node is no voter, and has an empty log of raft
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			t.Parallel()
			nodes := smallCluster(t, size, old)
			want := make(map[string]string)
			for i, step := range []struct {
				end  func(*process)
				by   mover
				next string
			}{
				{stop, byCopy, today},
				{kill, byRsync, old},
				{kill, byTar, today},
				{kill, byCopy, today},
				{stop, byTar, old},
				{stop, byRsync, today},
				{stop, byRsync, today},
			} {
				writeAndFlush(t, nodes, i, want)
				step.by.move(t, nodes, step.end)
				for _, p := range nodes {
					p.with(step.next, littleMemory)
					p.start(p.places()...)
				}
				for _, p := range nodes {
					p.awaitReady()
				}
				awaitWhole(t, nodes)
				for key, value := range want {
					if got := get(t, nodes[i%size], key); got != value {
						t.Errorf("%s is %.20q, want %.20q", key, got, value)
					}
				}
				for _, p := range nodes {
					wantNoAlarm(t, p)
				}
				if t.Failed() {
					t.Fatalf("that was in step %d, after a move by %s", i, step.by.name)
				}
			}
		})
	}
}

// writeAndFlush changes the metadata, and writes until each node has flushed a memtable. Then it makes some writes that
// are only in the commit log. It notes all in want.
func writeAndFlush(t *testing.T, nodes []*process, step int, want map[string]string) {
	t.Helper()
	write := func(key, value string) {
		put(t, nodes[0], key, value)
		want[key] = value
	}
	nodes[0].ok("bucket", "set", fmt.Sprint("step", step), "siblings=true")
	unflushed := make(map[*process]float64) // the size of the memtables of the nodes that have yet to flush
	for _, p := range nodes {
		unflushed[p] = 0
	}
	for i := 0; len(unflushed) > 0; i++ {
		if i == 1000 {
			t.Fatalf("%d nodes do not flush", len(unflushed))
		}
		write(fmt.Sprint("large", i), strings.Repeat(fmt.Sprintf("%d-%06d", step, i), 64<<10))
		for p, before := range unflushed {
			size, err := p.metric("table_bytes")
			if err != nil {
				t.Fatal(err)
			}
			unflushed[p] = size
			if size < before {
				delete(unflushed, p)
			}
		}
	}
	for i := range 20 {
		write(fmt.Sprint("small", step, "-", i), "v")
		write(fmt.Sprint("changing", i), fmt.Sprint(step))
	}
}

// alarm matches what a node logs when it distrusts one of its files.
var alarm = regexp.MustCompile(`(?im)^.*\b(lost|loss|damage|corrupt|stale|older|missing|lacks|rebuil|quarantin|fork|swapped|replaced).*$`)

func wantNoAlarm(t *testing.T, p *process) {
	t.Helper()
	for _, line := range alarm.FindAllString(p.said(), 5) {
		t.Errorf("%s says: %s", p.name, line)
	}
	for _, name := range []string{"storage_damage_found_total", "storage_repairs_done_total", "storage_slots_rebuilding"} {
		if n, err := p.metric(name); n != 0 || err != nil {
			t.Errorf("%s has %s = %v: %v", p.name, name, n, err)
		}
	}
}

// Release 8 heals a lost log of raft in a way that is unsafe. So between it and later releases the node stays without a
// log, and the status says which node to upgrade.
func TestUpgradeEndsTheWaitForARaftLog(t *testing.T) {
	old := releasedBinary(t, 8)
	for name, x := range map[string]struct{ others, loser string }{"older leader": {old, ""}, "older follower": {"", old}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := smallCluster(t, 3, x.others)
			var members []admin.MemberView
			if err := nodes[0].get("/v1/members", &members); err != nil {
				t.Fatal(err)
			}
			follower := members[slices.IndexFunc(members, func(m admin.MemberView) bool { return !m.Leader })]
			i := slices.IndexFunc(nodes, func(p *process) bool { return p.name == follower.Name })
			loser, others := nodes[i], slices.Delete(slices.Clone(nodes), i, i+1)
			loser.stop()
			logs, err := filepath.Glob(filepath.Join(loser.dir(), "clusters", "*", "raft", "log.bolt"))
			if len(logs) != 1 || os.Remove(logs[0]) != nil {
				t.Fatal(logs, err)
			}
			loser.with(x.loser)
			loser.start(loser.places()...)

			asked, older := loser, others
			if x.loser == old {
				asked, older = others[0], []*process{loser}
			}
			advisesUpgrade := func() error {
				var s admin.StatusView
				if err := asked.get("/v1/cluster/status", &s); err != nil {
					return err
				}
				lost := slices.ContainsFunc(s.Checks, func(c admin.NodeCheck) bool { return c.Node == loser.name && c.Name == "raft" })
				text, _, _ := asked.ringcore("cluster", "status")
				names := func(p *process) bool { return strings.Contains(text, "upgrade "+p.name) }
				if !lost || s.Healthy || !slices.ContainsFunc(older, names) {
					return errors.New(text)
				}
				return nil
			}
			until(t, "the status says what to upgrade", advisesUpgrade)
			others[0].ok("bucket", "set", "meanwhile", "siblings=true")
			until(t, "the status still says so", advisesUpgrade)

			for _, p := range older {
				p.stop()
				p.with("")
				p.start(p.places()...)
			}
			awaitWhole(t, nodes)
			if got := loser.ok("bucket", "get", "meanwhile"); !strings.Contains(got, "true") {
				t.Errorf("the bucket's properties are %s", got)
			}
		})
	}
}

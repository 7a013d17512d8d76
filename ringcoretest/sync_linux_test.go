package ringcoretest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
)

// syncsOf runs the calling test again under strace, where it runs scenario, and returns a line for each sync.
func syncsOf(t *testing.T, scenario func()) []string {
	t.Helper()
	if os.Getenv(childEnv) != "" {
		scenario()
		t.SkipNow()
	}
	if err := exec.CommandContext(t.Context(), "strace", "-f", "--seccomp-bpf", "-e", "trace=fsync", "true").Run(); err != nil {
		t.Skipf("needs strace: %v", err)
	}
	trace := filepath.Join(t.TempDir(), "trace")
	cmd := exec.CommandContext(t.Context(), "strace", "-f", "--seccomp-bpf", "-y", "-o", trace, "-e", "trace=/sync", os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), childEnv+"=1", "RINGCORE_TEST_TMPFS=")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	calls, err := os.ReadFile(trace)
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile(`\w*sync\w*\(.*`).FindAllString(string(calls), -1)
}

func TestSimulationMakesNoRealSync(t *testing.T) {
	t.Parallel()
	var s shop
	syncs := syncsOf(t, func() {
		ringcoretest.Simulate(t, 3, s.config(), func(t *testing.T, c *ringcoretest.Cluster) {
			s.sellOne(t, c)
			n := c.Node(0)
			c.Kill(n)
			c.Restart(n)
			c.Settle()
			c.Backup()
		})
	})
	if len(syncs) > 0 {
		t.Errorf("%d syncs, the first: %s", len(syncs), syncs[0])
	}
}

func TestRealNodeSyncsBesideASimulation(t *testing.T) {
	t.Parallel()
	var s shop
	syncs := syncsOf(t, func() {
		testenv.MemoryDir(t)
		ringcoretest.Start(t, 1, s.config())
	})
	wantWords(t, strings.Join(syncs, "\n"), "/node.json.tmp>", "/state.json.tmp>", "/raft/log.bolt>", "/journal.bolt>", ".segment>", "/vnodes>")
}

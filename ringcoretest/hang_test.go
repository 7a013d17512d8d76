package ringcoretest_test

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
)

// childEnv is set in the child processes of these tests.
const childEnv = "RINGCORE_TEST_CHILD"

var oneSmallNode = ringcore.Config{Partitions: 8, Replicas: 1, Storage: "memory"}

// child runs the calling test again in a process of its own, and returns that and its standard error.
func child(t *testing.T, limit string) (*exec.Cmd, io.Reader) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	dir := t.TempDir() // for what it leaves behind
	cmd.Env = append(os.Environ(), childEnv+"=1", "RINGCORE_SIM_LIMIT="+limit, "TMPDIR="+dir, "RINGCORE_TEST_TMPFS="+dir)
	stderr, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return cmd, stderr
}

func waitForNobody() { <-make(chan struct{}) }

func wantWords(t *testing.T, report string, words ...string) {
	t.Helper()
	for _, word := range words {
		if !strings.Contains(report, word) {
			t.Errorf("no %q in:\n%s", word, report)
		}
	}
}

func TestHangEndsAtTheLimit(t *testing.T) {
	t.Parallel()
	if os.Getenv(childEnv) != "" {
		ringcoretest.Simulate(t, 1, oneSmallNode, func(t *testing.T, c *ringcoretest.Cluster) {
			c.Restart(c.Node(0))
			waitForNobody()
		})
	}
	cmd, stderr := child(t, "30s")
	report, _ := io.ReadAll(stderr) // what is missing shows below
	if err := cmd.Wait(); err == nil {
		t.Error("the test has passed")
	}
	wantWords(t, string(report), "panic: "+t.Name(), "limit of 30s", "waitForNobody", "== stop n1", "seed ")
}

func TestHangWithoutALimitIsReported(t *testing.T) {
	t.Parallel()
	if os.Getenv(childEnv) != "" {
		ringcoretest.Simulate(t, 1, oneSmallNode, func(t *testing.T, c *ringcoretest.Cluster) {
			c.Stop(c.Node(0))
			waitForNobody()
		})
	}
	cmd, stderr := child(t, "")
	var report strings.Builder
	for lines := bufio.NewScanner(stderr); lines.Scan() && !strings.HasPrefix(lines.Text(), "all of it"); {
		report.WriteString(lines.Text() + "\n")
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Error(err)
	}
	_ = cmd.Wait() // it was killed
	wantWords(t, report.String(), "has waited in one place for 10m", "Cluster.Limit", "waitForNobody", "== stop n1")
}

// A test of an earlier release may wait for any time, in any way.
func TestLongTestNeedsNoLimit(t *testing.T) {
	t.Parallel()
	if os.Getenv(childEnv) != "" {
		ringcoretest.Simulate(t, 1, oneSmallNode, func(t *testing.T, c *ringcoretest.Cluster) {
			c.Stop(c.Node(0))
			time.Sleep(time.Hour)
			<-time.After(time.Hour)
		})
		return
	}
	cmd, stderr := child(t, "")
	report, _ := io.ReadAll(stderr) // what is missing shows below
	if err := cmd.Wait(); err != nil || strings.Count(string(report), "has waited in one place") != 1 {
		t.Errorf("%v; only the second wait should be reported, and once:\n%s", err, report)
	}
}

func TestLimitCanBeRaised(t *testing.T) {
	t.Setenv("RINGCORE_SIM_LIMIT", "1m")
	ringcoretest.Simulate(t, 1, oneSmallNode, func(t *testing.T, c *ringcoretest.Cluster) {
		c.Limit(time.Hour)
		n := c.Node(0)
		c.Stop(n)
		time.Sleep(30 * time.Minute)
		c.Restart(n)
	})
}

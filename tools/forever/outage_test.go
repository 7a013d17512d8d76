//go:build forever

package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/internal/testkit/launch"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && !strings.HasPrefix(os.Args[1], "-") {
		cli.Main(config())
		return
	}
	m.Run()
}

func TestSimulated(t *testing.T) {
	for _, task := range []string{"charge", "refund", "mail", "readers", "send", "export"} {
		t.Run(task+"/15m", func(t *testing.T) { simulate(t, task, 15*time.Minute, 200) })
		t.Run(task+"/72h", func(t *testing.T) { simulate(t, task, 72*time.Hour, 4) })
	}
}

func simulate(t *testing.T, task string, outage time.Duration, addresses int) {
	t.Setenv(systemsEnv, t.TempDir())
	ringcoretest.Simulate(t, 3, config(), func(t *testing.T, c *ringcoretest.Cluster) {
		c.Limit(time.Hour)
		due := c.Now().Truncate(24 * time.Hour).Add(90 * time.Minute) // 02:30 in Berlin
		awaitNight := func(context.Context, typed.Caller) error {
			c.Skip(due.Sub(c.Now()))
			return nil
		}
		w := map[string]work{
			"charge": order("paid", nil), "refund": order("declined", errDeclined), "mail": newUser(),
			"readers": issue(50*addresses, 2), "send": issue(addresses, addresses),
			"export": {awaitNight, endsWith(report, nightly.Key(due), none{}, nil), 1 + int(outage/(24*time.Hour))},
		}[task]
		wantAlert := func(want bool) {
			t.Helper()
			ringcoretest.Eventually(t, fmt.Sprint("status names the task: ", want), func() error {
				status, err := c.Node(0).Admin().Status(t.Context())
				if strings.Contains(fmt.Sprint(status.Warnings), "task "+task+" keeps failing") != want {
					return fmt.Errorf("it says %q", status.Warnings)
				}
				return err
			})
		}
		must(t, os.WriteFile(fileOf(task)+downSuffix, nil, 0o600))
		must(t, w.start(t.Context(), c.Node(0)))
		c.Skip(outage / 2)
		wantAlert(true)
		for _, n := range c.Nodes() {
			c.Stop(n)
			c.RestartWith(n, config())
			c.Settle()
		}
		c.Skip(outage / 2)
		wantAlert(true)
		must(t, os.Remove(fileOf(task)+downSuffix))
		c.Skip(5 * time.Minute)
		w.wantDone(t, c.Node(0), task)
		wantAlert(false)
	})
}

// TestProcesses needs a network namespace of its own. The systems are down together, and the report is started by hand.
func TestProcesses(t *testing.T) {
	outage, err := time.ParseDuration(cmp.Or(os.Getenv("RINGCORE_TEST_LENGTH"), "15m"))
	must(t, err)
	t.Setenv(systemsEnv, t.TempDir())
	stops := []func(){startNode(t, 0), startNode(t, 1), startNode(t, 2)}
	awaitOutput(t, "ok: 3 of 3", "check")
	c, err := client.Open(t.Context(), client.Config{Addrs: []string{"127.0.0.1:7400"}})
	must(t, err)
	defer c.Close()
	startReport := func(ctx context.Context, on typed.Caller) error { return report.Start(ctx, on, "today", "2027-01-01") }
	all := map[string]work{
		"charge": order("paid", nil), "refund": order("declined", errDeclined), "mail": newUser(), "send": issue(200, 200),
		"export": {startReport, endsWith(report, "today", none{}, nil), 1},
	}
	for task, w := range all {
		must(t, os.WriteFile(fileOf(task)+downSuffix, nil, 0o600))
		must(t, w.start(t.Context(), typed.Client(c)))
	}
	over := time.After(outage)
	<-time.After(outage / 2)
	for i, stop := range stops {
		stop()
		startNode(t, i)
		awaitOutput(t, "ok: 3 of 3", "check")
	}
	<-over
	for task := range all {
		awaitOutput(t, "task "+task+" keeps failing", "cluster", "status")
		must(t, os.Remove(fileOf(task)+downSuffix))
	}
	for task, w := range all {
		w.wantDone(t, typed.Client(c), task)
	}
}

func startNode(t *testing.T, i int) (stop func()) {
	name := fmt.Sprint("n", i)
	cmd := exec.Command(os.Args[0], "start", "--name", name, "--data-dir", fileOf(name), "--addr", fmt.Sprint("127.0.0.1:", 7400+10*i))
	if i > 0 {
		cmd.Args = append(cmd.Args, "--join", "127.0.0.1:7400")
	}
	node, err := launch.Start(cmd, launch.Options{})
	must(t, err)
	stop = func() { node.Stop(syscall.SIGTERM) }
	t.Cleanup(stop)
	must(t, node.AwaitReadyWithin(3*time.Minute))
	return stop
}

func awaitOutput(t *testing.T, want string, args ...string) {
	t.Helper()
	deadline := time.Now().Add(3 * time.Minute)
	for now := range time.Tick(2 * time.Second) {
		out, _ := exec.Command(os.Args[0], args...).CombinedOutput()
		if strings.Contains(strings.Join(strings.Fields(string(out)), " "), want) {
			return
		}
		if now.After(deadline) {
			t.Fatalf("%v does not print %q:\n%s", args, want, out)
		}
	}
}

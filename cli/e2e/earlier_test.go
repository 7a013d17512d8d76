package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// parcelsMain is a program in several releases, which $RELEASE selects. Each try of a task adds a line to the file $STEPS.
func parcelsMain() {
	type none = struct{}
	send := workflow.Workflow[none, none]{Service: "parcels", Name: "send"}
	paid := workflow.Signal[none]{Service: "parcels", Name: "paid"}
	parts := []workflow.Part{paid}
	step := func(name string) func(*workflow.Run) error {
		task := typed.Task[none, none]{Service: "parcels", Name: name}
		parts = append(parts, task.By(func(_ context.Context, run typed.Run, _ none) (none, error) {
			f, err := os.OpenFile(os.Getenv("STEPS"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
			if err != nil {
				return none{}, err
			}
			_, err = fmt.Fprintln(f, run.Key, name)
			return none{}, errors.Join(err, f.Close())
		}))
		return func(w *workflow.Run) error { return workflow.Do(w, task, none{}).Err() }
	}
	pack, weigh, ship := step("pack"), step("weigh"), step("ship")
	v1 := func(w *workflow.Run, _ none) (none, error) {
		return none{}, errors.Join(pack(w), paid.Next(w).Err(), ship(w))
	}
	v2 := func(w *workflow.Run, _ none) (none, error) {
		return none{}, errors.Join(pack(w), weigh(w), paid.Next(w).Err(), ship(w))
	}
	exits := func(*workflow.Run, none) (none, error) {
		os.Exit(3)
		return none{}, nil
	}
	releases := map[string][]workflow.Part{
		"v1":     {send.By(v1)},
		"v2":     {send.By(v2)},
		"mended": {send.By(v2), send.Earlier(v1)},
		"exits":  {send.By(exits)},
	}
	service := workflow.Service("parcels", append(parts, releases[os.Getenv("RELEASE")]...)...)
	cli.Program{Config: ringcore.Config{Services: []ringcore.Service{service}, WithoutKV: true, Partitions: 8}}.Main()
}

// parcels is a cluster of that program.
type parcels struct {
	t     *testing.T
	steps string
	nodes []*process
}

func startParcels(t *testing.T, nodes int) *parcels {
	c := &parcels{t: t, steps: filepath.Join(t.TempDir(), "steps")}
	for i := range nodes {
		name := fmt.Sprint("n", i+1)
		p := &process{t: t, name: name, args: []string{"start", "--name", name, "--data-dir", filepath.Join(t.TempDir(), name), "--addr", freeAddr(t)}}
		if i > 0 {
			p.args = append(p.args, "--join", c.nodes[0].addr)
		}
		c.launch(p, "v1")
		t.Cleanup(p.kill)
		c.nodes = append(c.nodes, p)
	}
	settle(t, c.nodes...)
	return c
}

func (c *parcels) command(release string, args ...string) *exec.Cmd {
	cmd := exec.Command("parcels", args...)
	cmd.Env = append(os.Environ(), "RELEASE="+release, "STEPS="+c.steps)
	return cmd
}

func (c *parcels) launch(p *process, release string) {
	p.launch(c.command(release, p.args...))
	p.awaitReady()
}

func (c *parcels) deploy(p *process, release string) {
	p.stop()
	c.launch(p, release)
	settle(c.t, c.nodes...)
}

// check runs "service check" with the binary of a release.
func (c *parcels) check(release string, code int, words ...string) {
	c.t.Helper()
	cmd := c.command(release, "--endpoint", "http://"+c.nodes[0].http, "service", "check")
	said, _ := cmd.CombinedOutput()
	if err := testcluster.Mentions(strings.Join(strings.Fields(string(said)), " "), words...); err != nil || cmd.ProcessState.ExitCode() != code {
		c.t.Fatalf("the check of %s: %v, %v:\n%s", release, cmd.ProcessState, err, said)
	}
}

func (c *parcels) stepsOf(key string) (steps []string) {
	all, _ := os.ReadFile(c.steps) // the first task creates it
	for line := range strings.Lines(string(all)) {
		if step, found := strings.CutPrefix(line, key+" "); found {
			steps = append(steps, strings.TrimSpace(step))
		}
	}
	return steps
}

// await waits until the status of a run has the words.
func (c *parcels) await(key string, words ...string) {
	c.t.Helper()
	until(c.t, key+" comes on", func() error {
		var status map[string]any
		err := c.nodes[0].get("/v1/services/parcels/send.status/"+key, &status)
		return errors.Join(err, testcluster.Mentions(fmt.Sprint(status), words...))
	})
}

// send starts runs, and returns their keys when they wait for their payment.
func (c *parcels) send(prefix string, n int) (keys []string) {
	for i := range n {
		key := fmt.Sprint(prefix, i)
		c.nodes[0].ok("call", "parcels", "send", key)
		c.await(key, "state:running", "name:paid")
		keys = append(keys, key)
	}
	return keys
}

func (c *parcels) warnings() (string, error) {
	var status struct{ Warnings []string }
	err := c.nodes[0].get("/v1/cluster/status", &status)
	return strings.Join(status.Warnings, "\n"), err
}

func TestForgottenChangeIsMendedOnRealNodes(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := startParcels(t, 3)
	old := c.send("old", 6)
	c.check("v2", 1, "unreadable: 0, runs that would be held: 6")
	for _, p := range c.nodes {
		c.deploy(p, "v2")
	}
	weighed := c.send("careless", 4)
	until(t, "status warns", func() error {
		all, err := c.warnings()
		return errors.Join(err, testcluster.Mentions(all, "would be held", "Earlier"))
	})
	for _, key := range old {
		c.await(key, "state:running")
	}
	c.nodes[0].ok("call", "parcels", "paid", old[0])
	c.await(old[0], "state:held", "Earlier")

	c.check("v1", 1, "runs that would be held: 4") // a rollback is no way out
	c.check("mended", 0, "send current 4 0", ") 6 0", "runs that would be held: 0")
	for i, p := range c.nodes {
		c.deploy(p, "mended")
		weighed = append(weighed, c.send("mended-"+p.name, 1)...)
		c.nodes[0].ok("call", "parcels", "paid", old[1+i]) // its leader may still hold it
	}
	for _, key := range slices.Concat(old[4:], weighed) {
		c.nodes[0].ok("call", "parcels", "paid", key)
	}
	for _, key := range slices.Concat(old, weighed) {
		c.await(key, "state:completed")
		want := []string{"pack", "ship"}
		if slices.Contains(weighed, key) {
			want = []string{"pack", "weigh", "ship"}
		}
		if got := c.stepsOf(key); !slices.Equal(got, want) {
			t.Errorf("%s has taken the steps %v, want %v", key, got, want)
		}
	}
	c.check("mended", 0, ") 0 0")
	if all, err := c.warnings(); err != nil || strings.Contains(all, "would be held") {
		t.Errorf("status says %q, %v", all, err)
	}
}

// An exit leaves no crash report, so it takes two to tell it from a kill.
func TestSampleThatEndsTheProcessIsGivenUp(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := startParcels(t, 1)
	c.send("old", 4)
	p := c.nodes[0]
	p.stop()
	for range 2 {
		c.launch(p, "exits")
		p.awaitExit(3)
	}
	c.launch(p, "exits")
	until(t, "the sample is given up", func() error { return testcluster.Mentions(p.said(), "sample of runs halted") })
	c.await("old0", "state:running")
	p.stop()
}

package applications

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// Each task here fails so many times as its argument says, and then runs for an hour.
func TestLongRetryOnCourseIsNotSaidToKeepFailing(t *testing.T) {
	type plan struct {
		task     job
		failures int
	}
	plans := map[string]plan{
		"beats":       {job{Heartbeat: time.Minute}, 1},
		"beats-again": {job{Heartbeat: time.Minute}, 3},
		"timed":       {job{Timeout: 2 * time.Hour}, 1},
		"timed-again": {job{Timeout: 2 * time.Hour}, 3},
		"plain":       {job{}, 1},
		"item-beats":  {job{Heartbeat: time.Minute}, 1},
		"item-plain":  {job{}, 1},
	}
	taskOf := func(name string) job {
		task := plans[name].task
		task.Service = "jobs"
		task.Name = name
		return task
	}
	flow := workflow.Workflow[string, string]{Service: "jobs", Name: "flow"}
	parts := []workflow.Part{flow.By(func(w *workflow.Run, name string) (string, error) {
		if strings.HasPrefix(name, "item") {
			_, err := workflow.Each(w, taskOf(name), []int{plans[name].failures}, workflow.Pace{})
			return "", err
		}
		return workflow.Do(w, taskOf(name), plans[name].failures).Wait()
	})}
	for name := range plans {
		parts = append(parts, taskOf(name).By(func(ctx context.Context, run typed.Run, failures int) (string, error) {
			if run.Attempt <= failures {
				return "", errTaskDown
			}
			return beatsFor(time.Hour)(ctx, run)
		}))
	}
	cfg := node.Config{Partitions: 8, Services: []ringcore.Service{workflow.Service("jobs", parts...)}}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		c.Limit(time.Hour)
		for name := range plans {
			c.Must(flow.Start(t.Context(), c.Node(0), name, name))
		}
		time.Sleep(10*time.Minute + 30*time.Second)
		status, err := c.Node(0).Admin().Status(t.Context())
		c.Must(err)
		var named []string
		for _, warning := range status.Warnings {
			named = append(named, regexp.MustCompile(`.*the task (\S+) keeps failing.*`).ReplaceAllString(warning, "$1"))
		}
		slices.Sort(named)
		if want := []string{"item-plain", "plain", "timed-again"}; !slices.Equal(named, want) {
			t.Errorf("status warns of %q, want %q", named, want)
		}
	})
}

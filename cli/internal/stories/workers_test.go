package stories

import (
	"context"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/simworker"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
	"github.com/ringcore/ringcore/workflow"
)

// sumOf adds up a series over all nodes. It is NaN if a node lacks the series.
func (s *site) sumOf(series string) (sum float64) {
	for _, n := range s.Nodes() {
		_, metrics := s.Request(n, "GET", "/metrics", "")
		value := math.NaN()
		if _, rest, found := strings.Cut(metrics, "\n"+series+" "); found {
			_, err := fmt.Sscan(rest, &value)
			s.Must(err)
		}
		sum += value
	}
	return sum
}

// wantGauges waits until the two gauges of an autoscaler have these sums, and each node counts so many workers.
func (s *site) wantGauges(waiting, running, workers float64) {
	s.t.Helper()
	testcluster.Within(s.t, 3*time.Minute, "the gauges are right", func() error {
		got := [...]float64{
			s.sumOf(`ringcore_deferred_waiting{kind="task",method="encode",service="media"}`),
			s.sumOf(`ringcore_tasks_running{method="encode",service="media"}`),
			s.sumOf(`ringcore_workers{service="media"}`) / 3,
		}
		if got != [...]float64{waiting, running, workers} {
			return fmt.Errorf("waiting, running and workers are %v", got)
		}
		return nil
	})
}

func TestOperatorsSeeWorkersAndTheTasksThatLackOne(t *testing.T) {
	clip := workflow.Workflow[string, none]{Service: "media", Name: "clip"}
	encode := typed.Task[none, none]{Service: "media", Name: "encode", Timeout: time.Hour}
	media := workflow.Service("media", encode.Remote(), clip.By(func(w *workflow.Run, queue string) (none, error) {
		return workflow.Do(w, encode.Queue(queue), none{}).Wait()
	}))
	cfg := node.Config{Partitions: 8, Services: []ringcore.Service{media}}
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s := &site{Cluster: c, t: t, endpoint: c.Node(0).Info().HTTPAddr, cfg: cfg}
		finish := make(chan none)
		function := encode.By(func(ctx context.Context, _ typed.Run, _ none) (none, error) {
			typed.Beat(ctx, "frame 7")
			select {
			case <-finish:
			case <-ctx.Done():
			}
			return none{}, ctx.Err()
		})
		s.wantGauges(0, 0, 0)
		s.ok("service workers media", "no worker has asked")
		s.exits(base.ExitFailed, "service workers medai", "medai")
		for i := range 5 {
			s.ok(fmt.Sprintf(`call media clip any-%d ""`, i))
		}
		s.ok(`call media clip far "oslo"`)
		time.Sleep(50 * time.Second)
		if said := s.ok("cluster status"); strings.Contains(said, "no worker") {
			t.Errorf("status warns before a minute is over:\n%s", said)
		}
		s.wantMonitored("", "no_worker", "media", "no worker asks for the task encode")
		s.ok("cluster status", `5 without a queue, 1 in the queue "oslo"`)
		s.wantGauges(6, 0, 0)

		simworker.Start(c, worker.Config{Name: "gpu", Slots: 2}, function)
		s.wantGauges(4, 2, 1)
		time.Sleep(2 * time.Minute) // the worker is full, and still counts
		if said := s.ok("cluster status", `1 in the queue "oslo"`); strings.Contains(said, "without a queue") {
			t.Errorf("status takes a busy worker for none:\n%s", said)
		}
		s.ok("service pending media", "runs on worker gpu: frame 7", "(queue oslo)")
		listed := strings.Join(strings.Fields(s.ok("service workers media")), " ")
		s.Must(testcluster.Mentions(listed, " encode - 2 2 ", "SINCE encode oslo 1 "))

		simworker.Start(c, worker.Config{Name: "north", Slots: 8, Queues: []string{"oslo"}}, function)
		s.wantGauges(0, 6, 2)
		for _, n := range c.Nodes() {
			c.Restart(n)
		}
		s.wantGauges(0, 6, 2)
		s.ok("workflow show media far", "runs on worker north")
		s.ok("service workers media -o json", `"name": "north"`, `"unserved": []`)
		s.ok("check --format nagios")
		close(finish)
		s.wantGauges(0, 0, 2)

		simworker.Start(c, worker.Config{Name: "wide", Queues: strings.Split("abcdefgh", "")}, function)
		s.ok("service workers media", " a,b,c,d,e,+3 ")
		s.ok("service workers media -o json", `"h"`)
	})
}

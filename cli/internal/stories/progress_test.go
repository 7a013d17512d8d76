package stories

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestCommandsShowTheProgressOfTasks(t *testing.T) {
	poll := workflow.Workflow[none, none]{Service: "polls", Name: "poll"}
	fetch := typed.Task[int, none]{Service: "polls", Name: "fetch", Heartbeat: time.Minute}
	polls := workflow.Service("polls",
		fetch.By(func(ctx context.Context, _ typed.Run, page int) (none, error) {
			typed.Beat(ctx, fmt.Sprint("page ", page))
			<-ctx.Done()
			return none{}, ctx.Err()
		}),
		poll.By(func(w *workflow.Run, _ none) (none, error) {
			workflow.Do(w, fetch, 12)
			_, err := workflow.Each(w, fetch, []int{13}, workflow.Pace{})
			return none{}, err
		}))
	cfg := node.Config{Partitions: 8, Storage: "memory", Services: []ringcore.Service{polls}}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s := &site{Cluster: c, t: t, endpoint: c.Node(0).Info().HTTPAddr, cfg: cfg}
		s.ok("call polls poll k")
		time.Sleep(time.Second)
		runs := "runs on " + c.Node(0).Info().Name
		for _, command := range []string{"service pending polls", "workflow show polls k"} {
			s.ok(command, runs+": page 12", runs+": page 13")
		}
	})
}

package stories

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

func TestCommandsSayWhichLimitIsWaitedFor(t *testing.T) {
	post := typed.Task[string, none]{
		Service: "hooks", Name: "post", Limit: typed.Limit{AtOnce: 1, PerSecond: 10},
		LimitPer: typed.GroupOf(func(_, tenant string) string { return tenant }),
	}
	onPost := func(ctx context.Context, run typed.Run, tenant string) (none, error) {
		switch {
		case tenant == "dead":
			<-ctx.Done()
		case run.Key == tenant:
			return none{}, typed.RetryAfter(errors.New("too many requests"), time.Hour)
		}
		return none{}, ctx.Err()
	}
	deliver := workflow.Workflow[string, none]{Service: "hooks", Name: "deliver"}
	onDeliver := func(w *workflow.Run, tenant string) (none, error) {
		if w.Key() == "batch" {
			_, err := workflow.Each(w, post, []string{tenant, tenant}, workflow.Pace{AtOnce: 2})
			return none{}, err
		}
		return workflow.Do(w, post, tenant).Wait()
	}
	cfg := node.Config{Partitions: 8, Storage: "memory", Services: []ringcore.Service{workflow.Service("hooks", deliver.By(onDeliver), post.By(onPost))}}
	testcluster.Simulate(t, 3, cfg, func(t *testing.T, c *testcluster.Cluster) {
		s := &site{Cluster: c, t: t, endpoint: c.Node(0).Info().HTTPAddr, cfg: cfg}
		start := func(tenant string, keys ...string) {
			for _, key := range keys {
				c.Must(deliver.Start(t.Context(), c.Node(0), key, tenant))
				time.Sleep(time.Second)
			}
		}
		start("dead", "first", "step", "batch")
		const limit = `the limit of 1 at once and 10 a second in the group "dead"`
		s.ok("service pending hooks", "waits for "+limit, "WAITING")
		s.ok("service pending hooks -o json", `"group": "dead"`, `"waiting": 3`, `"running": 1`)
		s.ok("workflow show hooks step", limit)
		s.ok("workflow show hooks batch", limit)

		for tenant, lift := range map[string]string{"ann": "workflow wake hooks", "bob": "service resume hooks"} {
			start(tenant, tenant, tenant+"-2")
			s.ok("workflow show hooks "+tenant+"-2", "of a RetryAfter")
			s.ok("service pending hooks -o json", "paused_until")
			s.ok(lift)
			time.Sleep(time.Second)
			s.ok("workflow show hooks "+tenant+"-2", "completed")
		}
	})
}

package stories

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/cli/internal/base"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/release"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// naps has a workflow that sleeps, and one whose task and question stay pending.
func naps() ringcore.Service {
	nap := workflow.Workflow[none, none]{Service: "naps", Name: "nap"}
	busy := workflow.Workflow[none, none]{Service: "naps", Name: "busy"}
	timed := workflow.Workflow[none, none]{Service: "naps", Name: "timed", Timeout: time.Minute}
	later := typed.Task[none, none]{Service: "naps", Name: "later"}
	alarm := typed.Command[none, none]{Service: "naps", Name: "alarm"}
	return workflow.Service("naps",
		alarm.By(func(tx *ringcore.Tx, _ none) (none, error) {
			return none{}, errors.Join(
				nap.BeginCommand().At(tx, "begin", tx.Now().Add(time.Minute), none{}),
				nap.Only("0123456789abcdef").CancelCommand().At(tx, "cancel", tx.Now().Add(time.Minute), none{}))
		}),
		nap.By(func(w *workflow.Run, _ none) (none, error) { return w.After(time.Hour).Wait() }),
		timed.By(func(w *workflow.Run, _ none) (none, error) { return w.After(time.Hour).Wait() }),
		busy.By(func(w *workflow.Run, _ none) (none, error) {
			workflow.Call(w, typed.Command[none, none]{Service: "naps", Name: "missing"}, "other", none{})
			return workflow.Do(w, later, none{}).Wait()
		}),
		later.By(func(ctx context.Context, _ typed.Run, _ none) (none, error) {
			<-ctx.Done()
			return none{}, ctx.Err()
		}))
}

func napStory(t *testing.T, nodes int, story func(*testing.T, *site)) {
	cfg := node.Config{Partitions: 8, Replicas: 1, Services: []ringcore.Service{naps()}}
	testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) {
		story(t, &site{Cluster: c, t: t, endpoint: c.Node(0).Info().HTTPAddr, cfg: cfg})
	})
}

func (s *site) restartWithHolds(holds map[string]int) {
	n := s.Restart(s.Node(0), func(spec *testcluster.Spec) { spec.Hold = holds })
	s.endpoint = n.Info().HTTPAddr
	s.Settle()
}

func TestEachCapabilitySaysWhatItMeansForARollback(t *testing.T) {
	napStory(t, 1, func(t *testing.T, s *site) {
		offered := map[string]ringcore.Capability{}
		for _, k := range s.Node(0).Parts().Offered {
			offered[k.Name] = k
			if k.Name != release.Capability && release.Supported(release.Current, k.Name) != k.Newest {
				t.Errorf("%s=%d needs a row in internal/release/features.go", k.Name, k.Newest)
			}
		}
		for _, f := range release.Features {
			k, exists := offered[f.Name]
			if !exists || f.Effect == 0 || k.Lasting != (f.Effect == release.Permanent) {
				t.Errorf("the row %+v does not fit the capability %+v", f, k)
			}
		}
	})
}

func TestNodesShowTheirReleaseAndWhatIsLasting(t *testing.T) {
	napStory(t, 1, func(t *testing.T, s *site) {
		s.ok("version", fmt.Sprint("release ", release.Current))
		s.ok("version -o json", fmt.Sprint(`"release": `, release.Current))
		s.ok("cluster members -o json", fmt.Sprint(`"release": `, release.Current))
		table := strings.Join(strings.Fields(s.ok("cluster members")+s.ok("cluster capabilities")), " ")
		s.Must(testcluster.Mentions(table, fmt.Sprint("leader ", release.Current), "workflow-journal 1 1 yes", "workflow-packed 1 1 yes", "plan 1 1 no"))
	})
}

func TestRollbackCheckFollowsTheStoredRuns(t *testing.T) {
	const check = "cluster rollback-check --to 4"
	napStory(t, 1, func(_ *testing.T, s *site) {
		s.ok(check, "is possible", "start the nodes", "--hold workflow-journal=0,workflow-packed=0")
		s.ok("call naps nap packed")
		s.exits(base.ExitRefused, check, "not possible", "workflow-packed: release 4 cannot handle 1 of")
		s.ok("cluster rollback-check --to 5", "is possible")

		s.restartWithHolds(map[string]int{"workflow-packed": 0})
		s.ok("call naps nap journaled")
		s.restartWithHolds(map[string]int{
			"workflow-journal": 0, "workflow-packed": 0, "metadata": 7, "service-watermarks": 0, "task-workers": 0, "worker-timeout": 0, "workflow-timeout": 0,
			"task-limits": 1, "workflow-executions": 0, "workflow-branches": 0, "task-options": 0,
		})
		s.ok("call naps nap held")
		s.exits(base.ExitRefused, check, "workflow-packed: release 4 cannot handle 1 of", "workflow-journal: release 4 cannot handle 1 of")
		for _, key := range []string{"packed", "journaled"} {
			s.ok("workflow kill naps " + key)
			s.exits(base.ExitRefused, check)
			s.ok("workflow free naps " + key)
		}
		s.ok(check+" -o json", `"possible": true`, `"held": true`)

		s.ok("call naps busy b")
		time.Sleep(time.Second)
		s.exits(base.ExitRefused, "cluster rollback-check --to 3", "task-control: release 3 cannot", "questions: release 3 cannot")
		s.exits(base.ExitRefused, "cluster rollback-check --to 2 -o json", `"permanent"`, `"holds": []`)
		s.exits(base.ExitUsage, "cluster rollback-check --to 0", "no earlier release")
	})
}

func TestRollbackCheckCountsTheRunsWithADeadline(t *testing.T) {
	const check = "cluster rollback-check --to 8"
	napStory(t, 1, func(_ *testing.T, s *site) {
		s.ok("call naps nap plain")
		s.ok(check, "is possible", "--hold task-workers=0,workflow-timeout=0,worker-timeout=0,task-limits=1,workflow-executions=0,workflow-branches=0,task-options=0", "SendOrStart")
		s.ok("call naps timed timed")
		s.exits(base.ExitRefused, check, "workflow-timeout: release 8 cannot handle 1 of")
		s.ok("cluster rollback-check --to 9", "a rollback to release 9 is possible")
		time.Sleep(2 * time.Minute)
		s.ok(check, "is possible")
	})
}

func TestRollbackCheckCountsThePendingCallsThatNeedExecutions(t *testing.T) {
	const check = "cluster rollback-check --to 9"
	napStory(t, 1, func(_ *testing.T, s *site) {
		s.ok("call naps nap.begin named")
		s.ok(check, "is possible", "workflow-executions=0", "Begin and Only fail")
		s.ok("call naps alarm timed")
		s.exits(base.ExitRefused, check, "workflow-executions: release 9 cannot handle 2 of")
		time.Sleep(2 * time.Minute)
		s.ok(check, "is possible")
	})
}

func TestRollbackCheckDoesNotGuessAtUnreadPartitions(t *testing.T) {
	napStory(t, 2, func(_ *testing.T, s *site) {
		s.Kill(s.Node(1))
		s.exits(base.ExitRefused, "cluster rollback-check --to 4", "could not be counted")
	})
}

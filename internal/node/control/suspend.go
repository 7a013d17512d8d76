package control

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// suspendPause is the time between two questions for the members' running tasks.
const suspendPause = 200 * time.Millisecond

// BetweenTasks has the members start no tasks, waits up to the grace for the running ones, and then calls change. If ctx
// ends first, the suspension lapses by itself, so that a repeated request continues the same wait.
func (ctl *Control) BetweenTasks(ctx context.Context, change func() error) error {
	c, members, err := view.SelectMembers(ctl.node, "")
	if err != nil {
		return err
	}
	suspend := func(on bool) map[string]int {
		running, _ := view.AskMembers[int](ctx, ctl.Respond, c, members, view.Question{What: "suspend", On: on})
		return running // without the members that are down, or of an older release
	}
	end := time.Now().Add(c.Tries.Grace())
	running := suspend(true)
	if anyRuns(running) {
		c.Log.Info("waiting for the members' running tasks", "tasks", maps.Clone(running), "at_most", c.Tries.Grace())
	}
	for anyRuns(running) && time.Now().Before(end) {
		if !system.Sleep(ctx, suspendPause) {
			return wire.Errorf(wire.Deadline, "nothing was changed, since tasks are still running: ask again to wait longer")
		}
		maps.Copy(running, suspend(true)) // a member that misses one question still has its tasks
	}
	defer suspend(false)
	return change()
}

func anyRuns(running map[string]int) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(running)), func(tasks int) bool { return tasks > 0 })
}

// suspendOwnTasks is a member's share of BetweenTasks.
func suspendOwnTasks(c *view.Cluster, on bool) (running int) {
	defer c.Newest().Vnodes.WakeDeferred()
	if on {
		return c.Tries.Suspend() + c.Workers.Tries()
	}
	c.Tries.EndSuspension()
	return 0
}

package e2e

import (
	"context"
	"strconv"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/lots"
	"github.com/ringcore/ringcore/typed"
)

// benchTasks includes the commands that start the tasks, and stops the clock when each Then has run.
func benchTasks(c *lotsCluster) {
	total := 0
	credits := c.credits()
	direct := func() int {
		n := credits()
		total += n
		return n
	}
	start := c.callers(serviceCallers, func(_, i int) error {
		_, err := lots.Earn.Do(c.t.Context(), typed.Client(c.clients[0]), strconv.Itoa(i%lots.Wallets), lots.None{})
		return err
	})
	tasks := func() int {
		n := start()
		total += n
		c.awaitTotal(total)
		return n
	}
	ratio, rates := c.compare(tasks, direct)
	bar(c.t, ratio >= 0.3, "tasks with their Then, one from each command, to direct commands: %s; goal 0.3", rates)

	const commands, each = 1000, 10
	began := time.Now()
	c.all(commands, func(ctx context.Context, on typed.Caller, i int) error {
		_, err := lots.Hire.Do(ctx, on, strconv.Itoa(i), lots.Shift{Count: each, Wait: time.Second})
		return err
	})
	time.Sleep(time.Second) // the last cannot end earlier, and asking for the total takes from the same cores
	c.awaitTotal(total + commands*each)
	took := time.Since(began).Round(10 * time.Millisecond)
	bar(c.t, took < 2*time.Second, "10,000 tasks that wait 1 s each, ten from each command, AtOnce 4,000: %v; goal under 2 s", took)
}

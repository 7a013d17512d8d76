package e2e

import (
	"strconv"

	"github.com/ringcore/ringcore/internal/testkit/lots"
	"github.com/ringcore/ringcore/typed"
)

// benchQuestions has each command ask one question. A trial includes those commands, and ends when all answers have run.
func benchQuestions(c *lotsCluster) {
	total := 0
	credits := c.credits()
	direct := func() int {
		n := credits()
		total += n
		return n
	}
	ask := c.callers(serviceCallers, func(_, i int) error {
		_, err := lots.Tip.Do(c.t.Context(), typed.Client(c.clients[0]), strconv.Itoa(i%lots.Wallets), strconv.Itoa((i+1)%lots.Wallets))
		return err
	})
	questions := func() int {
		n := ask()
		total += 2 * n
		c.awaitTotal(total)
		return n
	}
	ratio, rates := c.compare(questions, direct)
	bar(c.t, ratio >= 0.25, "questions answered, one from each command, to direct commands: %s; goal 0.25", rates)
}

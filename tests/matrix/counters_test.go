package matrix

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// counters is the workload of requests. A counter is a run that sells one ticket for each request, and then restarts.
type counters struct {
	*trial
	asked ledger

	mu    sync.Mutex
	wrong complaints // of callers about their replies
}

const (
	countersBook book = "counters"

	saleBound    = 20 * time.Second
	openCounters = 4
)

type sale struct {
	Number  int
	Account string // the key that has its entry
}

var (
	counter   = workflow.Workflow[none, none]{Service: string(countersBook), Name: "counter"}
	buyTicket = workflow.Request[sale, int]{Service: string(countersBook), Name: "buy"}
	enterSale = typed.Command[entry, none]{Service: string(countersBook), Name: "enter-sale", Internal: true}
)

func newCounters(tr *trial) workload {
	tr.program.Targets = append(tr.program.Targets, string(countersBook))
	return &counters{trial: tr, asked: ledger{what: "sale"}}
}

func (*counters) services(disturbance.Release, *testcluster.Process) []ringcore.Service {
	parts := []workflow.Part{counter.By(onCounter), buyTicket, enterSale.By(onBookStep)}
	for _, method := range countersBook.methods() {
		parts = append(parts, method)
	}
	return []ringcore.Service{workflow.Service(string(countersBook), parts...)}
}

func onCounter(w *workflow.Run, _ none) (none, error) {
	r, err := buyTicket.Next(w).Wait()
	if err != nil {
		return none{}, err
	}
	err = workflow.Call(w, enterSale, r.Args.Account, entry{What: "sale", Number: r.Args.Number}).Err()
	r.Reply(w, r.Args.Number, err)
	return counter.Restart(none{})
}

func (c *counters) start() {
	c.every(3*time.Second, func() {
		c.asked.place(0, func(number int) error {
			return c.call(func(ctx context.Context, on *node.Node) error { return c.buy(ctx, on, number) })
		})
	})
}

func (c *counters) buy(ctx context.Context, on *node.Node, number int) error {
	key := fmt.Sprint("counter ", number%openCounters)
	if err := counter.Start(ctx, on, key, none{}); err != nil {
		return err
	}
	sold, err := buyTicket.Do(ctx, on, key, sale{number, c.key()})
	if err == nil && sold != number || errors.Is(err, workflow.ErrNoReply) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.wrong.add(isWrong, "sale %d has got the reply %d, %v", number, sold, err)
	}
	return err
}

func (c *counters) judge() []complaint {
	if _, ok := c.read(countersBook, &c.wrong, &c.asked); ok {
		c.asked.judge(c.standards(string(countersBook), saleBound, always(c.mayStop())), &c.wrong)
	}
	return c.wrong.list()
}

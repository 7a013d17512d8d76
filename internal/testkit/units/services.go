// Package units has one unit of each kind of work: a command, a message, a run and so on. tools/bench/cost measures
// their CPU, tools/bench/instructions counts their instructions, and tests/cost their commits, records and allocations.
// It uses only the released API, so that it can be copied into a release.
package units

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

type none = struct{}

type count struct{ N int }

type cart struct {
	Owner, Status string
	Version       int
	Changed       time.Time
	Lines         []line
}

type line struct {
	SKU, Title      string
	Quantity, Cents int
	Gift            bool
}

type change struct {
	Lines, Quantity int
	Status          string
}

const keep = 1500 * time.Millisecond

var (
	add      = typed.Command[count, count]{Service: "counts", Name: "add"}
	send     = typed.Command[string, none]{Service: "counts", Name: "send"}
	ask      = typed.Command[string, none]{Service: "counts", Name: "ask"}
	answered = typed.Command[typed.Answer[count], count]{Service: "counts", Name: "answered", Internal: true}
	begin    = typed.Command[none, none]{Service: "counts", Name: "begin"}
	errand   = typed.Task[count, count]{Service: "counts", Name: "errand", Then: add}
	total    = typed.Aggregate[none, int]{Service: "counts", Name: "total", Reduce: typed.Sum[int]}

	edit       = typed.Command[change, count]{Service: "carts", Name: "edit"}
	version    = typed.Query[none, count]{Service: "carts", Name: "version"}
	editListed = typed.Command[change, count]{Service: "listed", Name: "edit"}
	byStatus   = typed.Index[cart]{Service: "listed", Name: "by-status"}

	ofTasks = workflow.Workflow[count, count]{Service: "flows", Name: "tasks"}
	brief   = workflow.Workflow[count, count]{Service: "flows", Name: "brief", Keep: keep}
	ofCalls = workflow.Workflow[[]string, count]{Service: "flows", Name: "calls"}
	step    = typed.Task[count, count]{Service: "flows", Name: "step"}
)

// Adds counts the additions in this process. It shows cheaply when deferred calls have run. [Driver.CheckTotal] checks
// what they have stored.
var Adds atomic.Int64

func onAdd(_ *ringcore.Tx, c *count, by count) (count, error) {
	Adds.Add(1)
	c.N += by.N
	return *c, nil
}

func onEdit(tx *ringcore.Tx, c *cart, e change) (count, error) {
	for i := len(c.Lines); i < e.Lines; i++ { // 100 bytes each
		c.Lines = append(c.Lines, line{SKU: fmt.Sprintf("SKU-%08d", i), Title: "Stoneware mug, blue, 350 ml", Quantity: 1, Cents: 1299})
	}
	c.Owner = string(tx.Key())
	c.Status = e.Status
	c.Changed = tx.Now()
	c.Version++
	c.Lines[c.Version%len(c.Lines)].Quantity = e.Quantity
	return count{c.Version}, nil
}

func onVersion(_ *ringcore.Tx, c cart, _ none) (count, error) { return count{c.Version}, nil }

func threeTasks(w *workflow.Run, c count) (_ count, err error) {
	for i := 0; i < 3 && err == nil; i++ {
		c, err = workflow.Do(w, step, c).Wait()
	}
	return c, err
}

func callEach(w *workflow.Run, keys []string) (count, error) {
	for _, key := range keys {
		if err := workflow.Call(w, add, key, count{1}).Err(); err != nil {
			return count{}, err
		}
	}
	return count{len(keys)}, nil
}

// Services are what the nodes must run.
func Services() []ringcore.Service {
	plusOne := func(_ context.Context, _ typed.Run, c count) (count, error) { return count{c.N + 1}, nil }
	return []ringcore.Service{
		typed.Service("counts",
			add.By(typed.Update(onAdd)),
			send.By(func(tx *ringcore.Tx, to string) (none, error) { return none{}, add.Send(tx, to, count{1}) }),
			ask.By(func(tx *ringcore.Tx, to string) (none, error) { return none{}, add.Ask(tx, to, count{1}, answered, "") }),
			answered.By(typed.Update(func(tx *ringcore.Tx, c *count, a typed.Answer[count]) (count, error) {
				if _, err := a.Result(); err != nil {
					return *c, err
				}
				return onAdd(tx, c, count{1})
			})),
			begin.By(func(tx *ringcore.Tx, _ none) (none, error) { return none{}, errand.Start(tx, count{}) }),
			errand.By(plusOne),
			total.By(func(_ none, _ []byte, r ringcore.Record) (int, bool, error) {
				c, err := typed.Records[count]{}.Parse(r.Value)
				return c.N, true, err
			})),
		typed.Service("carts", edit.By(typed.Update(onEdit)), version.By(typed.Read(onVersion))),
		typed.Service("listed", editListed.By(typed.Update(onEdit)),
			byStatus.By(func(c cart) []typed.Term { return []typed.Term{{Text: c.Status}} })),
		workflow.Service("flows", ofTasks.By(threeTasks), brief.By(threeTasks), ofCalls.By(callEach), step.By(plusOne)),
	}
}

package workflow_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/worker"
	"github.com/ringcore/ringcore/workflow"
)

// This file has what the random programs need for workers, queues and AtMostOnce. modelsite_test.go judges their tries.

var (
	render      = typed.Task[workOrder, int]{Service: "flows", Name: "render"}
	renderOnce  = typed.Task[workOrder, int]{Service: "flows", Name: "render-once", AtMostOnce: true}
	printOnce   = typed.Task[workOrder, int]{Service: "flows", Name: "print-once", AtMostOnce: true} // on the nodes
	noteOutcome = typed.Task[outcomeNote, none]{Service: "flows", Name: "note-outcome"}
)

// queuesOf has the queues of each worker. One queue has a single worker, so its tasks wait while that is absent.
var queuesOf = map[string][]string{"east-1": {"east"}, "east-2": {"east"}, "west": {"west", "north"}}

var (
	workerNames = []string{"east-1", "east-2", "west"}
	queueNames  = []string{"", "east", "west", "north"}
)

// onWorkersFirst has p begin with a task of several seconds, which the next fault meets running.
func onWorkersFirst(r *rand.Rand, p program) program {
	kinds := []opKind{opRemote, opRemote, opRemoteEach, opCancelRemote, opOnce, opOnce}
	return append(program{{Kind: kinds[r.IntN(len(kinds))], N: 3 + r.IntN(7)}}, p...)
}

// runOnWorker returns twice op.N if all goes well.
func (op operation) runOnWorker(w *workflow.Run, i int) (int, error) {
	order := workOrder{Name: fmt.Sprint(w.Key(), " ", w.Now().UnixMicro()), Queue: queueNames[(op.N+i)%len(queueNames)], Value: op.stamp(op.N)}
	order.Takes = time.Duration(op.N) * 2 * time.Second
	switch op.Kind {
	case opRemote:
		order.FailsAtFirst = op.N%4 == 0
		return op.readDoubled(w, workflow.Do(w, render.Queue(order.Queue), order))
	case opRemoteEach:
		other := order
		other.Name += " again"
		other.FailsAtFirst = true
		sum, err := sumOf(workflow.Each(w, render.Queue(order.Queue), []workOrder{order, other}, workflow.Pace{}))
		n, err := op.unstamp(w, sum/4, err)
		return 2*n + sum%4, err
	case opCancelRemote:
		order.Takes = year
		task := workflow.Do(w, render.Queue(order.Queue), order)
		_, err := wins(w, w.After(time.Duration(op.N)*time.Second), task)
		task.Cancel()
		err = errors.Join(err, matches(task.Err(), workflow.ErrCanceled))
		return 2 * op.N, errors.Join(err, workflow.Do(w, noteOutcome, outcomeNote{Order: order.Name}).Err())
	}
	task := renderOnce.Queue(order.Queue)
	if op.N%3 == 0 {
		task, order.Queue = printOnce, ""
	}
	n, err := op.readDoubled(w, workflow.Do(w, task, order))
	if errors.Is(err, typed.ErrMayHaveRun) {
		return 2 * op.N, workflow.Do(w, noteOutcome, outcomeNote{Order: order.Name, GivenUp: true}).Err()
	}
	return n, err
}

// fleet is the workers of one seed.
type fleet struct {
	*site
	runsCommonTasks bool // double and beating are remote too
	slots           int
}

func drawFleet(seed uint64) *fleet {
	r := testenv.NewRand(seed, "workers")
	f := &fleet{site: new(site), runsCommonTasks: r.IntN(2) == 0, slots: 4 << r.IntN(3)}
	if r.IntN(3) == 0 {
		f.limit = 2
	}
	return f
}

// place returns the method of a common task for the nodes.
func (f *fleet) place(task typed.Task[int, int], fn taskFunction) typed.Method {
	if f.runsCommonTasks {
		return task.Remote()
	}
	return task.By(fn)
}

// parts are for the nodes.
func (f *fleet) parts() []workflow.Part {
	render := render
	if f.limit > 0 {
		render.Limit = typed.Limit{AtOnce: f.limit}
		render.LimitPer = typed.GroupOf(func(_ string, order workOrder) string { return order.Queue })
	}
	return []workflow.Part{render.Remote(), renderOnce.Remote(), printOnce.By(f.function(printOnce, onNodes)), noteOutcome.By(f.onNoteOutcome)}
}

func (f *fleet) start(c *ringcoretest.Cluster) {
	for _, name := range workerNames {
		methods := []typed.Method{render.By(f.function(render, name)), renderOnce.By(f.function(renderOnce, name))}
		if f.runsCommonTasks {
			methods = append(methods, double.By(onDouble), beating.By(onBeating))
		}
		c.Worker(worker.Config{Name: name, Queues: queuesOf[name], Slots: f.slots, Grace: 3 * time.Second}, methods...)
	}
}

// beside runs an event of the nodes. In half of all cases a worker fails before it, or is absent during it.
func (f *fleet) beside(t *testing.T, r *rand.Rand, event func()) {
	c := testcluster.Of(t)
	w := testcluster.Pick(r, c.Workers())
	fault := testcluster.Pick(r, disturbance.Where(func(row disturbance.Row) bool {
		return row.Hits == disturbance.Worker && row.Kind&disturbance.Faults != 0
	}))
	begin := func() { disturbance.InjectAt(c, r, fault, disturbance.Victim{Worker: w}) }
	end := func() {
		c.Heal()
		if !w.Runs() {
			w.Restart()
		}
	}
	absence := trouble{worker: w.Name(), breaksLinks: fault.Kind != disturbance.Crashes}
	switch r.IntN(6) {
	case 0:
		f.during(absence, begin, end)
		event()
	case 1, 2:
		f.during(absence, begin, event, end)
	default:
		event()
	}
}

// isOfBatchWithLostWorker reports whether a warning is about a batch that the loss of a worker has kept failing for a minute.
func isOfBatchWithLostWorker(warning string) bool {
	return strings.Contains(warning, "has had only failures") && strings.Contains(warning, "has not reported for")
}

// failBriefly is a fault of the nodes that ends well before a worker gives up.
func failBriefly(t *testing.T, r *rand.Rand) {
	c := testcluster.Of(t)
	nodes := c.Nodes()
	fault := testcluster.Pick(r, disturbance.Where(func(row disturbance.Row) bool {
		cutsOff := row.Kind == disturbance.BadLinks && row.Reach == disturbance.Fails
		return row.Hits != disturbance.Worker && (row.Kind == disturbance.Crashes || cutsOff)
	}))
	disturbance.InjectAt(c, r, fault, disturbance.Victim{Node: c.LeaderOf("flows", "", "run0")})
	if fault.Reach == disturbance.Fails {
		time.Sleep(testcluster.Between(r, time.Millisecond, 5*time.Second))
	}
	c.Recover(nodes...)
	c.Settle()
}

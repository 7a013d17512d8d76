package deferred

import (
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/vnodes"
)

// stragglerPatience is how long a task's failure waits for tries that were abandoned and still run.
const stragglerPatience = 30 * time.Minute

// execution is one call of a task's function. It outlasts its try if it ignores its context.
type execution struct {
	returned  chan struct{} // closed once the other fields are set
	succeeded bool
	then      []byte
}

// executions are those of a partition that have not returned, whichever term they began in.
type executions struct {
	mu     sync.Mutex
	byTask map[uint64][]*execution // by Identity
}

// track calls fn as an execution of a task.
func (all *executions) track(task uint64, fn func() ([]byte, error)) (then []byte, err error) {
	e := &execution{returned: make(chan struct{})}
	all.add(task, e)
	defer all.finish(task, e)
	e.then, err = fn()
	e.succeeded = err == nil
	return e.then, err
}

func (all *executions) add(task uint64, e *execution) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byTask == nil {
		all.byTask = make(map[uint64][]*execution)
	}
	all.byTask[task] = append(all.byTask[task], e)
}

func (all *executions) finish(task uint64, e *execution) {
	all.mu.Lock()
	defer all.mu.Unlock()
	close(e.returned)
	all.byTask[task] = slices.DeleteFunc(all.byTask[task], func(other *execution) bool { return other == e })
	if len(all.byTask[task]) == 0 {
		delete(all.byTask, task)
	}
}

func (all *executions) of(task uint64) []*execution {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.Clone(all.byTask[task])
}

// awaitStragglers waits for the task's abandoned tries, since whoever takes its failure may undo their work. It returns
// one that has succeeded after all; nil if none has.
func (t *taskTry) awaitStragglers() (success *execution) {
	patience := time.After(stragglerPatience)
	for _, e := range t.r.executions.of(t.call.Identity()) {
		select {
		case <-e.returned:
			if e.succeeded {
				success = e
			}
		case <-patience:
			t.r.Warnings.Raise(t.r.v.Service.Name, t.call.Key, vnodes.Warning{
				Kind: "task_still_runs", Subject: t.policy.Name,
				Text: "the task " + t.policy.Name + " counts as ended, though a try still runs and may yet take effect: have it return when its context ends",
			})
			return success
		case <-t.r.Ctx.Done():
			return success
		}
	}
	return success
}

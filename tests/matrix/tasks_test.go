package matrix

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// tasks is the workload of tasks on the nodes, or of tasks on workers. Each order is one task, and every fourth runs at most
// once.
type tasks struct {
	*trial
	book   book
	remote bool
	ledger ledger

	begin          typed.Command[job, none]
	done           typed.Command[int, none]
	failed         typed.Command[typed.Failure, none]
	usual, onlyOne typed.Task[job, int]

	mu    sync.Mutex
	tries map[int][]*try // as the provider sees them, by the order's number
}

const (
	longestTry = 4 * time.Second
	// nodeTaskBound covers a try that is lost with its node, and the next one.
	nodeTaskBound = 25 * time.Second
	// workerTaskBound also covers the 30 s after which a try is given up that no worker has received.
	workerTaskBound = 55 * time.Second
)

type job struct {
	Number int
	Takes  time.Duration
}

func (j job) atMostOnce() bool { return j.Number%4 == 3 }

// queueOf spreads the orders over the workers' queues, and over all workers.
func queueOf(number int) string { return []string{"", victimQueue, otherQueue}[number%3] }

// A try is a call that has reached the provider.
type try struct {
	id        string
	began     time.Time
	succeeded bool
}

func newTasks(tr *trial) workload       { return newTasksOf(tr, "errands", false) }
func newRemoteTasks(tr *trial) workload { return newTasksOf(tr, "renders", true) }

func newTasksOf(tr *trial, service string, remote bool) *tasks {
	tr.program.Targets = append(tr.program.Targets, service)
	w := &tasks{trial: tr, book: book(service), remote: remote, ledger: ledger{what: "task"}, tries: make(map[int][]*try)}
	w.begin = typed.Command[job, none]{Service: service, Name: "begin"}
	w.done = typed.Command[int, none]{Service: service, Name: "done", Internal: true}
	w.failed = typed.Command[typed.Failure, none]{Service: service, Name: "failed", Internal: true}
	w.usual = typed.Task[job, int]{Service: service, Name: "usual", Then: w.done, Timeout: 10 * time.Second, Retry: typed.Retry{For: typed.Forever}}
	w.onlyOne = typed.Task[job, int]{Service: service, Name: "at-most-once", Then: w.done, Else: w.failed, Timeout: 10 * time.Second, AtMostOnce: true}
	return w
}

func (w *tasks) services(release disturbance.Release, _ *testcluster.Process) []ringcore.Service {
	methods := append(w.book.methods(), w.begin.By(w.onBegin), w.done.By(onDone), w.failed.By(w.onFailed))
	if w.remote != release.TasksMoved {
		methods = append(methods, w.usual.Remote(), w.onlyOne.Remote())
	} else {
		methods = append(methods, w.functions("")...)
	}
	return []ringcore.Service{typed.Service(string(w.book), methods...)}
}

func (w *tasks) functions(worker string) []typed.Method {
	run := func(ctx context.Context, run typed.Run, j job) (int, error) {
		takes, err := w.program.Provider.Connect(worker, j.Takes)
		if err != nil {
			return 0, err
		}
		this := &try{id: run.ID, began: time.Now()}
		w.mu.Lock()
		w.tries[j.Number] = append(w.tries[j.Number], this)
		w.mu.Unlock()
		if !system.Sleep(ctx, takes) {
			return 0, ctx.Err()
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		this.succeeded = true
		return j.Number, nil
	}
	return []typed.Method{w.usual.By(run), w.onlyOne.By(run)}
}

func (w *tasks) onBegin(tx *ringcore.Tx, j job) (none, error) {
	task := w.usual
	if j.atMostOnce() {
		task = w.onlyOne
	}
	if queue := queueOf(j.Number); w.remote && queue != "" {
		task = task.Queue(queue)
	}
	return none{}, task.Start(tx, j)
}

func onDone(tx *ringcore.Tx, number int) (none, error) {
	return none{}, enter(tx, newEntry("task", number))
}

func (w *tasks) onFailed(tx *ringcore.Tx, f typed.Failure) (none, error) {
	j, err := w.onlyOne.Args(f)
	if err != nil {
		return none{}, err
	}
	e := newEntry("task", j.Number)
	e.Detail = "failed"
	return none{}, enter(tx, e)
}

func (w *tasks) start() {
	w.every(1200*time.Millisecond, func() {
		w.ledger.place(0, func(number int) error {
			return w.call(func(ctx context.Context, on *node.Node) error {
				_, err := w.begin.Do(ctx, on, w.key(), job{number, testcluster.Between(w.rand, time.Second, longestTry)})
				return err
			})
		})
	})
}

func (w *tasks) judge() []complaint {
	var cs complaints
	entries, ok := w.read(w.book, &cs, &w.ledger)
	if !ok {
		return cs.list()
	}
	bound := nodeTaskBound
	if w.mayUseWorkers() {
		bound = workerTaskBound
	}
	w.ledger.judge(w.standards(string(w.book), bound, w.mayWait), &cs)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range entries {
		w.judgeTries(e, &cs)
	}
	return cs.list()
}

func (w *tasks) mayUseWorkers() bool {
	return w.remote || w.hasRow("tasks move between nodes and workers")
}

// mayWait reports whether something that an order needs may be down.
func (w *tasks) mayWait(number int) bool {
	return w.mayStop() || w.troublesProvider() || w.losesWorker(number)
}

// losesWorker reports whether the worker that the cell hits may get an order.
func (w *tasks) losesWorker(number int) bool {
	ofOtherWorker := w.remote && queueOf(number) == otherQueue
	return w.hitsWorker() && w.mayUseWorkers() && !ofOtherWorker
}

// judgeTries compares the outcome of an order with what the provider has seen.
func (w *tasks) judgeTries(outcome entry, cs *complaints) {
	number, failed := outcome.Number, outcome.Detail != ""
	tries := w.tries[number]
	switch {
	case !failed && !slices.ContainsFunc(tries, func(t *try) bool { return t.succeeded }):
		cs.add(isWrong, "task %d has a result, and none of its %d tries has succeeded", number, len(tries))
	case slices.ContainsFunc(tries, func(t *try) bool { return t.id != tries[0].id }):
		cs.add(isDoubled, "the tries of task %d have several IDs", number)
	case len(tries) > 1 && job{Number: number}.atMostOnce():
		cs.add(isDoubled, "task %d runs at most once, and has had %d tries", number, len(tries))
	case len(tries) > 1 && w.mustGoOn(number):
		cs.add(isRepeated, "task %d has begun at %s, and again at %s", number, clock(tries[0].began), clock(tries[1].began))
	case len(tries) == 1 && failed && w.mustGoOn(number):
		cs.add(isRepeated, "task %d runs at most once, and its try of %s was given up", number, clock(tries[0].began))
	}
}

// mustGoOn reports whether a try must not be interrupted. That holds for all tries unless a row may interrupt them. On a worker it
// also holds through the failure of one node, given three replicas.
func (w *tasks) mustGoOn(number int) bool {
	staysOnWorker := w.remote && !w.hasRow("tasks move between nodes and workers")
	return !w.has(mayInterrupt) || staysOnWorker && !w.mayWait(number)
}

// mayInterrupt reports whether a user would accept that a row makes a try start over.
func mayInterrupt(row disturbance.Row) bool {
	return !row.Planned && row.Name != disturbance.Named("brief isolation of a worker").Name
}

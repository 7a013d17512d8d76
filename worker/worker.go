package worker

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/typed"
)

const (
	defaultSlots = 16
	defaultGrace = 25 * time.Second
	// returnTime is how long a function has to return after its context has ended. A worker that stops also waits that long for
	// the last reports.
	returnTime = 10 * time.Second
)

// Config says how a worker reaches its cluster, and how much it takes on. Only Endpoints is required.
type Config struct {
	// Endpoints are the URLs of some nodes' HTTP API, or of a load balancer in front of them, such as "https://n1:7402". Any
	// node can serve any task. After a failure, the worker turns to the next.
	Endpoints []string
	// Token is the token of a user with the role worker. A secure cluster needs it, unless TLS has a client certificate.
	Token string
	// TokenFile names a file with the token, instead of Token. The worker notices within a second when it changes. While the file
	// is missing, empty or half written, the worker goes on with the token that it had.
	TokenFile string
	// TLS is for https. If it is nil, the system's certificate authorities are trusted.
	TLS *tls.Config
	// HTTPClient replaces the worker's own client, for example to use a proxy. It must allow 20 seconds for a request. Do not
	// set TLS as well. The worker follows only the redirects 307 and 308, and none that would take its token to plain HTTP.
	HTTPClient *http.Client

	// Name is shown to operators, and in the error of a try whose worker has died. The default is HOSTNAME-PID.
	Name string
	// Slots is how many tries the worker runs at once, for each service that its tasks belong to; 16 if zero. A function that has
	// not returned ten seconds after its context has ended is said to hang, and gives its slot back.
	Slots int
	// Queues lists the queues that the worker serves: see typed.Task.Queue. It also runs the tasks that name none.
	Queues []string
	// Grace is how long running tries may go on once the context of Run has ended; 25 seconds if zero, and none if negative.
	// They are then cancelled, and start again on another worker. That does not count against their Retry. A task with
	// AtMostOnce fails instead.
	Grace time.Duration

	Logger *slog.Logger    // slog.Default() if nil
	Tracer ringcore.Tracer // puts the span of a try into the context of its function; optional
}

// Run runs tasks until ctx ends. methods are the results of typed.Task.By, and of typed.Around.
//
// When ctx ends, Run takes no more tries, lets those that are running finish for Config.Grace, and returns nil. A task's
// context has the values of ctx, but is not cancelled with it.
//
// Run waits out any outage of the cluster or of a proxy, and logs it. It returns an error
//   - for an invalid Config or method;
//   - once the nodes themselves have refused the worker's credentials for two minutes, and no try runs;
//   - once more functions of one service hang than there are Slots. It first stops as it does at the end of ctx;
//   - if a function is still running when Run stops, ten seconds after its context has ended.
//
// The program should then exit, and be started again.
func Run(ctx context.Context, cfg Config, methods ...typed.Method) error {
	w, err := newWorker(cfg, methods)
	if err != nil {
		return fmt.Errorf("worker: %w", err)
	}
	defer w.client.close()
	var exit context.CancelFunc
	w.process, exit = context.WithCancel(work.ProcessOf(ctx))
	defer exit()
	w.functions, w.interrupt = context.WithCancelCause(w.process)

	polling, stopPolling := context.WithCancel(ctx)
	defer stopPolling()
	failures := make([]error, len(w.pollers))
	var pollers sync.WaitGroup
	for i, p := range w.pollers {
		pollers.Go(func() {
			failures[i] = p.run(polling)
			stopPolling()
		})
	}
	pollers.Wait()
	failure := cmp.Or(failures...)
	grace := w.cfg.Grace
	if failure != nil {
		w.log.Error("the worker gives up, and takes no more tries", "err", failure)
		close(w.failed)
	}
	if failure != nil && w.running() == 0 { // it would only wait for reports that the nodes refuse
		grace = 0
	}
	if err := cmp.Or(failure, w.stop(grace)); err != nil {
		return fmt.Errorf("worker: %w", err)
	}
	return nil
}

// worker is one call of Run.
type worker struct {
	cfg     Config // with its defaults
	log     *slog.Logger
	client  *client
	tasks   taskcall.Remote
	pollers []*poller

	process   context.Context // of requests. It ends when Run returns
	functions context.Context // ends after the grace
	interrupt context.CancelCauseFunc
	failed    chan struct{} // is closed once Run is to return an error

	tries sync.WaitGroup // counts tries until their outcomes are reported
}

func newWorker(cfg Config, methods []typed.Method) (*worker, error) {
	if cfg.Slots < 0 {
		return nil, fmt.Errorf("the Config has %d Slots: choose 1 or more", cfg.Slots)
	}
	cfg.Slots = cmp.Or(cfg.Slots, defaultSlots)
	cfg.Grace = cmp.Or(cfg.Grace, defaultGrace)
	if cfg.Name == "" {
		host, _ := os.Hostname() // any name will do
		cfg.Name = fmt.Sprintf("%s-%d", cmp.Or(host, "worker"), os.Getpid())
	}
	w := &worker{cfg: cfg, tasks: typed.Methods(slices.Clone(methods)).Remotely(), failed: make(chan struct{})}
	w.log = cmp.Or(cfg.Logger, slog.Default()).With("worker", cfg.Name)
	names, err := w.tasks.Functions()
	if err != nil {
		return nil, err
	}
	for _, service := range slices.Sorted(maps.Keys(names)) {
		p := newPoller(w, service, names[service])
		if err := p.offer.Check(); err != nil {
			return nil, err
		}
		w.pollers = append(w.pollers, p)
	}
	w.client, err = newClient(&cfg, w.log)
	return w, err
}

var errStopping = fmt.Errorf("the worker stops: %w", context.Canceled)

// running counts the functions that have a slot.
func (w *worker) running() (n int) {
	for _, p := range w.pollers {
		n += p.slots.running()
	}
	return n
}

// hanging counts the functions that have lost their slots.
func (w *worker) hanging() (n int) {
	for _, p := range w.pollers {
		_, all := p.slots.hanging()
		n += all
	}
	return n
}

// stop ends the tries, once no more can begin.
func (w *worker) stop(grace time.Duration) error {
	idle := make(chan struct{})
	go func() {
		w.tries.Wait()
		close(idle)
	}()
	await := func(limit time.Duration) bool {
		select {
		case <-idle:
		case <-w.process.Done():
		case <-time.After(limit):
			return false
		}
		return true
	}
	if running := w.running(); running > 0 {
		w.log.Info("stopping: waiting for the running tries", "tries", running, "at_most", max(grace, 0))
	}
	ended := await(grace)
	if !ended {
		w.interrupt(errStopping)
		ended = await(returnTime)
	}
	left := 0
	if !ended {
		left = w.running()
	}
	left += w.hanging()
	if left > 0 {
		return fmt.Errorf("%d functions have not returned %v after they were cancelled: "+
			"have them return when their context ends", left, returnTime)
	}
	if !ended {
		w.log.Warn("stopped before the nodes had all outcomes: those tries will fail, and be repeated as their Retry says")
	}
	return nil
}

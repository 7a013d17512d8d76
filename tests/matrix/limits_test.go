package matrix

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// limits is the workload of tasks with a Limit. Each of its tasks calls an endpoint of the provider, and is started again when
// it has succeeded, so there is always more work than the limit allows. The endpoints count the calls.
//
// There are several tasks of each kind, since the cluster may have different nodes look after different names.
type limits struct {
	*trial
	endpoints []*endpoint
	judged    atomic.Bool // no task is started again
	declared  time.Time   // since when the limits must hold; zero for always
}

const (
	limitsService = "gateway"

	atOnce    = 3
	perSecond = 1

	longestCall = 9 * time.Second // unless the provider is disturbed
	// limitBound covers the permits of a node or a worker that has died, and a long call.
	limitBound = 50 * time.Second
	// switchPause is how long limited tasks wait after a rollback to the protocol of release 9, and after the next upgrade.
	switchPause = 30 * time.Second
)

// endpoint is one limited task, and what the provider sees of it.
type endpoint struct {
	task   typed.Task[request, request]
	remote bool
	queues []string // on which its tasks wait

	mu       sync.Mutex
	running  int
	peak     int
	peakAt   time.Time
	lastFull time.Time // when the limit was last reached
	cancels  []time.Time
	starts   map[string][]time.Time // by queue
}

type request struct {
	Endpoint int
	Queue    string
}

var (
	beginCalls = typed.Command[request, none]{Service: limitsService, Name: "begin"}
	callAgain  = typed.Command[request, none]{Service: limitsService, Name: "again", Internal: true}
)

func newLimits(tr *trial) workload {
	tr.program.Targets = append(tr.program.Targets, limitsService)
	l := &limits{trial: tr}
	add := func(name string, limit typed.Limit, queues ...string) {
		task := typed.Task[request, request]{
			Service: limitsService, Name: name, Then: callAgain, Limit: limit, Heartbeat: 10 * time.Second, Retry: typed.Retry{For: typed.Forever},
		}
		l.endpoints = append(l.endpoints, &endpoint{task: task, remote: queues[0] != "", queues: queues, starts: make(map[string][]time.Time)})
	}
	for i := range 4 {
		add(fmt.Sprint("on-nodes-", i), typed.Limit{AtOnce: atOnce}, "")
	}
	for i := range 2 {
		add(fmt.Sprint("on-a-worker-", i), typed.Limit{AtOnce: atOnce}, otherQueue)
	}
	add("on-two-queues", typed.Limit{AtOnce: atOnce}, victimQueue, otherQueue)
	add("paced-on-nodes", typed.Limit{PerSecond: perSecond}, "")
	add("paced-on-a-worker", typed.Limit{PerSecond: perSecond}, victimQueue)
	return l
}

func (l *limits) services(release disturbance.Release, _ *testcluster.Process) []ringcore.Service {
	methods := append(disturbance.Methods(limitsService), beginCalls.By(l.onBegin), callAgain.By(l.onBegin))
	for _, e := range l.endpoints {
		task := e.task
		if release.LacksLimits {
			task.Limit = typed.Limit{}
		}
		method := task.By(l.function(e, ""))
		if e.remote != release.TasksMoved {
			method = task.Remote()
		}
		methods = append(methods, method)
	}
	return []ringcore.Service{typed.Service(limitsService, methods...)}
}

func (l *limits) functions(worker string) (all []typed.Method) {
	for _, e := range l.endpoints {
		all = append(all, e.task.By(l.function(e, worker)))
	}
	return all
}

// function returns that of an endpoint's task, for a worker or, without one, for a node.
func (l *limits) function(e *endpoint, worker string) func(context.Context, typed.Run, request) (request, error) {
	return func(ctx context.Context, _ typed.Run, r request) (request, error) {
		usual := testcluster.Between(l.rand, 3*time.Second, longestCall)
		if e.task.Limit.AtOnce == 0 {
			usual = 100 * time.Millisecond
		}
		takes, err := l.program.Provider.Connect(worker, usual)
		if err != nil {
			return r, err
		}
		return r, e.serve(ctx, r.Queue, takes)
	}
}

func (l *limits) onBegin(tx *ringcore.Tx, r request) (none, error) {
	if l.judged.Load() {
		return none{}, nil
	}
	task := l.endpoints[r.Endpoint].task
	if r.Queue != "" {
		task = task.Queue(r.Queue)
	}
	return none{}, task.Start(tx, r)
}

// serve is a call at the provider. It ends at once when its caller cancels it.
func (e *endpoint) serve(ctx context.Context, queue string, takes time.Duration) error {
	e.mu.Lock()
	e.running++
	e.starts[queue] = append(e.starts[queue], time.Now())
	if e.running > e.peak {
		e.peak, e.peakAt = e.running, time.Now()
	}
	if e.isFull(queue) {
		e.lastFull = time.Now()
	}
	e.mu.Unlock()
	defer func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.running--
	}()
	for end := time.Now().Add(takes); time.Now().Before(end); typed.Beat(ctx, "") {
		if !system.Sleep(ctx, min(time.Until(end), 3*time.Second)) {
			e.noteCancel()
			return ctx.Err()
		}
	}
	return nil
}

// isFull reports whether the limit is used: by as many calls as it allows at once, or by half of its rate for six seconds. e.mu
// is held.
func (e *endpoint) isFull(queue string) bool {
	if limit := e.task.Limit; limit.AtOnce > 0 {
		return e.running >= limit.AtOnce
	}
	starts := e.starts[queue]
	earlier := len(starts) - 1 - 3*perSecond
	return earlier >= 0 && time.Since(starts[earlier]) <= 6*time.Second
}

func (e *endpoint) noteCancel() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.cancels = append(e.cancels, time.Now())
}

func (l *limits) start() {
	for i, e := range l.endpoints {
		for k, key := range l.keys {
			_, err := beginCalls.Do(l.t.Context(), l.c.Node(0), key, request{i, e.queues[k%len(e.queues)]})
			l.c.Must(err)
		}
	}
}

func (l *limits) judge() []complaint {
	since := l.healed
	if l.hasRow("last limit goes and returns") {
		l.forgetUnlimitedCalls()
		since = l.declared
	}
	var cs complaints
	for _, e := range l.endpoints {
		if err := l.await(func() error { return e.checkUse(since) }); err != nil {
			cs.add(isStuck, "%s: %v; %s", e.task.Name, err, l.whatWasSaid(limitsService))
		}
	}
	l.judged.Store(true)
	all := cs.list()
	for _, e := range l.endpoints {
		var own complaints // so that a known fault of one task hides none of another
		l.judgeLimit(e, &own)
		l.judgeCancels(e, &own)
		l.judgePauses(e, &own)
		all = append(all, own.list()...)
	}
	return all
}

// forgetUnlimitedCalls waits for the calls that a release without limits has begun, and then watches the limits anew.
func (l *limits) forgetUnlimitedCalls() {
	if l.hasRow("slow tasks on a worker") {
		time.Sleep(disturbance.SlowCall)
	}
	time.Sleep(longestCall)
	l.declared = time.Now()
	for _, e := range l.endpoints {
		e.mu.Lock()
		e.peak = 0
		e.mu.Unlock()
	}
	time.Sleep(2 * longestCall)
}

// checkUse returns an error unless the limit has been reached since a time, and each queue has had a call.
func (e *endpoint) checkUse(since time.Time) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, queue := range e.queues {
		if starts := e.starts[queue]; len(starts) == 0 || starts[len(starts)-1].Before(since) {
			return fmt.Errorf("no call has come from the queue %q", queue)
		}
	}
	if e.lastFull.Before(since) {
		return errors.New("tasks wait, and the limit is not reached")
	}
	return nil
}

func (l *limits) judgeLimit(e *endpoint, cs *complaints) {
	e.mu.Lock()
	defer e.mu.Unlock()
	limit := e.task.Limit
	if limit.AtOnce > 0 && e.peak > limit.AtOnce {
		cs.add(isExceeded, "%s has had %d calls at once at %s, under a limit of %d", e.task.Name, e.peak, clock(e.peakAt), limit.AtOnce)
	}
	most := int(limit.PerSecond)
	starts := slices.DeleteFunc(slices.Clone(e.starts[e.queues[0]]), l.declared.After)
	if !l.planned() {
		most++ // guarantee 54b allows it while a node or a link is slow
	}
	for i := most; limit.PerSecond > 0 && i < len(starts); i++ {
		if span := starts[i].Sub(starts[i-most]); span < time.Second {
			cs.add(isExceeded, "%s has had %d calls in the %v before %s, under a limit of %v a second", e.task.Name, most+1, span, clock(starts[i]), limit.PerSecond)
		}
	}
}

// judgeCancels complains of a call that its caller has given up, although all was planned or a worker was only briefly cut off.
func (l *limits) judgeCancels(e *endpoint, cs *complaints) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.cancels) > 0 && !l.has(mayInterrupt) {
		cs.add(isRepeated, "%s has had a call cancelled at %s", e.task.Name, clock(e.cancels[0]))
	}
}

// judgePauses complains of a queue that has had no call for long, although all that it needs was there.
func (l *limits) judgePauses(e *endpoint, cs *complaints) {
	e.mu.Lock()
	defer e.mu.Unlock()
	bound := limitBound
	if l.program.HasHeld(permits.Capability) && e.task.Limit.AtOnce > 0 { // the rows make one switch soon after the other
		bound += 2 * switchPause
	}
	for _, queue := range e.queues {
		mayUseVictim := queue == victimQueue || queue == "" && l.hasRow("tasks move between nodes and workers")
		mayWait := l.mayStop() || l.troublesProvider() || l.hitsWorker() && mayUseVictim
		starts := slices.Clone(e.starts[queue])
		for i := 1; i < len(starts); i++ {
			if pause := starts[i].Sub(starts[i-1]); pause > l.allowance(starts[i-1], bound, mayWait) {
				cs.add(isLate, "%s has had no call from the queue %q for %v after %s; %s",
					e.task.Name, queue, pause.Round(time.Second), clock(starts[i-1]), l.whatWasSaid(limitsService))
			}
		}
	}
}

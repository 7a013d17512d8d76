package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	// lastRequestsTime is how long the requests of a closed server are served as usual.
	lastRequestsTime = 2 * time.Second
	// lastResultsTime lets the results of the last tasks reach those who wait for them.
	lastResultsTime = time.Second
	// waitLogEvery is how often a node that starts or stops says what it waits for.
	waitLogEvery = 5 * time.Second
)

// Shutdown implements ringcore.Node.Shutdown.
func (n *Node) Shutdown(ctx context.Context, servers []*http.Server) error {
	servers = slices.DeleteFunc(slices.Clone(servers), func(srv *http.Server) bool { return srv == nil })
	n.failedSaves.begin()
	stopServing := n.drainAndFinish
	if n.cfg.LeaveOnStop {
		stopServing = n.finishAndLeave
	}
	requestsErr := stopServing(ctx, servers)
	tasksErr := n.awaitLastTasks(ctx)
	n.LetOthersResign(ctx)
	stop := context.AfterFunc(ctx, n.handlers.ShortenGrace)
	defer stop()
	_ = n.Close() // Err returns its error, or the failure that has preceded it
	return errors.Join(requestsErr, tasksErr, n.failedSaves.err(), n.Err())
}

func (n *Node) drainAndFinish(ctx context.Context, servers []*http.Server) error {
	draining, cancel := leaveTimeFor(ctx, servers)
	defer cancel()
	return n.WindDown(ctx, servers, func() { n.drain(draining) }).Finish(ctx)
}

// finishAndLeave ends the servers' requests before the leave, because they need the node, and the leave closes it.
func (n *Node) finishAndLeave(ctx context.Context, servers []*http.Server) error {
	serving := ctx
	if deadline, limited := ctx.Deadline(); limited {
		var cancel context.CancelFunc
		serving, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	requestsErr := n.WindDown(serving, servers, func() {}).Finish(serving)
	var limit time.Duration
	if deadline, limited := ctx.Deadline(); limited {
		limit = time.Until(deadline) * 3 / 4 // the rest is for a drain, if the leave fails
	}
	leaveErr := n.LeaveOnStop(ctx, limit)
	n.drain(ctx)
	return errors.Join(requestsErr, leaveErr)
}

// WindDown begins a graceful stop, for Shutdown and for package cli. It fails the readiness probe, calls drain, and has the
// servers accept no more requests. The caller must call Finish on the result.
//
// A node that drains starts no tasks, and a request may be waiting for one. That is harmless if other nodes take over, so then the
// drain comes first, and passes during the shutdown delay. Otherwise the requests come first.
func (n *Node) WindDown(ctx context.Context, servers []*http.Server, drain func()) *LastRequests {
	n.Withdraw()
	n.operator.withdrawal.end.CompareAndSwap(nil, new(time.Now())) // also without a delay
	drainsFirst := len(servers) == 0 || n.othersCanTakeOver()
	if drainsFirst {
		drain()
	}
	n.awaitWithdrawal(ctx)
	last := n.stopServers(servers)
	last.allow(ctx, lastRequestsTime)
	if !drainsFirst {
		drain()
	}
	return last
}

// othersCanTakeOver reports whether another member stays, and no service has a single replica.
func (n *Node) othersCanTakeOver() bool {
	c := n.core.Load()
	if c == nil {
		return false
	}
	st := c.meta.State()
	for _, svc := range st.Services() {
		if svc.Replicas == 1 {
			return false
		}
	}
	stays := func(id ring.NodeID) bool { return c.live.Up(id) && !st.Draining(id) }
	return st.Ring.N > 1 && slices.ContainsFunc(c.others(), stays)
}

// leaveTimeFor returns a context that leaves the last quarter of ctx's time to the servers, if there are any. A long task
// would otherwise have their requests cut off.
func leaveTimeFor(ctx context.Context, servers []*http.Server) (context.Context, context.CancelFunc) {
	deadline, limited := ctx.Deadline()
	if !limited || len(servers) == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, deadline.Add(-time.Until(deadline)/4))
}

// drain hands over what other nodes can take, and waits for the running tasks. It fails when the whole cluster stops, so that
// is no error.
func (n *Node) drain(ctx context.Context) {
	c := n.core.Load()
	if n.closing.Load() || c == nil {
		return
	}
	if c.reachesMajority(c.raftVoters()) { // else the drain cannot be announced
		n.log.Info("draining before the stop")
		err := n.operator.Drain(ctx, true)
		if err == nil {
			return
		}
		n.log.Warn("drain not complete", "err", err)
	}
	_ = n.operator.FinishTasks(ctx) // awaitLastTasks reports those that remain
}

// awaitLastTasks waits for the tasks that have outlasted the drain, within their grace.
func (n *Node) awaitLastTasks(ctx context.Context) error {
	if n.closing.Load() || n.operator.FinishTasks(ctx) == nil {
		return nil
	}
	return fmt.Errorf("running tasks were interrupted, and will be tried again: %w", ctx.Err())
}

// LastRequests are those that still run in a program's servers, which accept no more.
type LastRequests struct {
	node   *Node
	cutOff context.CancelCauseFunc
	done   chan struct{} // closed when all servers have stopped
	errs   []error       // of each server; complete when done is closed
}

// stopServers begins to shut all servers down at once.
func (n *Node) stopServers(servers []*http.Server) *LastRequests {
	ctx, cutOff := context.WithCancelCause(context.Background())
	last := &LastRequests{node: n, cutOff: cutOff, done: make(chan struct{}), errs: make([]error, len(servers))}
	var stopping sync.WaitGroup
	for i, srv := range servers {
		stopping.Go(func() {
			err := srv.Shutdown(ctx)
			if errors.Is(err, context.Canceled) {
				err = context.Cause(ctx)
			}
			if err != nil {
				last.errs[i] = errors.Join(fmt.Errorf("wait for HTTP requests: %w", err), srv.Close())
			}
		})
	}
	go func() {
		stopping.Wait()
		close(last.done)
	}()
	return last
}

// Finish ends the subscriptions that keep requests open, and waits for the requests. It cuts off those that outlast ctx.
func (r *LastRequests) Finish(ctx context.Context) error {
	if r.allow(ctx, lastResultsTime) {
		r.node.log.Info("ending subscriptions and waits for results")
		r.node.endSubscriptions()
	}
	for pause := time.Second; r.outlast(ctx, pause); pause = waitLogEvery {
		r.node.log.Info("waiting for HTTP requests in the program's own handlers")
	}
	r.cutOff(ctx.Err())
	<-r.done
	return errors.Join(r.errs...)
}

// allow is outlast for an early step of the stop, which must leave most of ctx's time to the later ones.
func (r *LastRequests) allow(ctx context.Context, d time.Duration) (remain bool) {
	if deadline, limited := ctx.Deadline(); limited {
		d = min(d, time.Until(deadline)/3)
	}
	return r.outlast(ctx, d)
}

// outlast waits for the requests, and reports whether some still run after d. It returns false when ctx ends.
func (r *LastRequests) outlast(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-r.done:
	case <-ctx.Done():
	}
	return false
}

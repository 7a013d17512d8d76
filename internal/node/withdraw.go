package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/admin"
)

// withdrawal is the time before a stop in which a node still serves, but tells load balancers to send it nothing more.
// Unlike a drain it is local, so it works without a raft leader.
type withdrawal struct {
	end atomic.Pointer[time.Time] // nil until it begins
}

// Withdraw makes /readyz fail for good, and has HTTP clients give up their connections. It returns what is left of
// Config.ShutdownDelay since the first call. Without a delay, or without a cluster to serve, it does nothing.
func (n *Node) Withdraw() (left time.Duration) {
	if n.cfg.ShutdownDelay <= 0 || n.core.Load() == nil || n.closing.Load() {
		return 0
	}
	end := &n.operator.withdrawal.end
	if end.CompareAndSwap(nil, new(time.Now().Add(n.cfg.ShutdownDelay))) {
		n.log.Info("not ready any more: serving on until load balancers have noticed", "delay", n.cfg.ShutdownDelay.String())
	}
	if guard := n.listeners.guard.Load(); guard != nil {
		guard.EndKeepAlives()
	}
	return max(0, time.Until(*end.Load()))
}

// AwaitWithdrawal calls Withdraw, and waits until the delay is over or the node has stopped by itself.
func (n *Node) AwaitWithdrawal() { n.awaitWithdrawal(context.Background()) }

func (n *Node) awaitWithdrawal(ctx context.Context) {
	left := n.Withdraw()
	if left == 0 {
		return
	}
	select {
	case <-time.After(left):
	case <-n.done:
	case <-ctx.Done():
	}
}

// Shutdown implements ringcore.Node.Shutdown.
func (n *Node) Shutdown(ctx context.Context, servers []*http.Server) error {
	n.Withdraw() // the delay passes during the drain
	draining, cancel := leaveTimeFor(ctx, servers)
	defer cancel()
	n.drain(draining)
	n.awaitWithdrawal(ctx)
	requestsErr := stopServers(ctx, servers)
	tasksErr := n.awaitLastTasks(ctx)
	stop := context.AfterFunc(ctx, n.handlers.ShortenGrace)
	defer stop()
	_ = n.Close() // Err returns its error, or the failure that has preceded it
	return errors.Join(requestsErr, tasksErr, n.Err())
}

// leaveTimeFor returns a context that leaves the last quarter of ctx's time to the servers, if there are any. They accept
// requests during the drain, so a long task would otherwise have those cut off.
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
	if n.closing.Load() || n.core.Load() == nil {
		return
	}
	if err := n.operator.Drain(ctx, true); err != nil {
		n.log.Warn("drain not complete", "err", err)
		_ = n.operator.FinishTasks(ctx) // awaitLastTasks reports those that remain
	}
}

// awaitLastTasks waits for the tasks that have outlasted the drain, within their grace.
func (n *Node) awaitLastTasks(ctx context.Context) error {
	if n.closing.Load() || n.operator.FinishTasks(ctx) == nil {
		return nil
	}
	return fmt.Errorf("running tasks were interrupted, and will be tried again: %w", ctx.Err())
}

// stopServers shuts all servers down at once, and closes those whose requests outlast ctx.
func stopServers(ctx context.Context, servers []*http.Server) error {
	errs := make([]error, len(servers))
	var stopping sync.WaitGroup
	for i, srv := range servers {
		if srv == nil {
			continue
		}
		stopping.Go(func() {
			if err := srv.Shutdown(ctx); err != nil {
				errs[i] = errors.Join(fmt.Errorf("wait for HTTP requests: %w", err), srv.Close())
			}
		})
	}
	stopping.Wait()
	return errors.Join(errs...)
}

// Ready adds the withdrawal and the stop to the checks of the view. A program's own server may outlive its node.
func (o *operator) Ready() (bool, []admin.Check) {
	ready, checks := o.View.Ready()
	if o.owner.closing.Load() {
		return false, append(checks, admin.Check{Name: "stopping", Detail: "this node is closing, or has stopped"})
	}
	if o.withdrawal.end.Load() == nil {
		return ready, checks
	}
	return false, append(checks, admin.Check{Name: "stopping", Detail: "this node stops when its --shutdown-delay is over"})
}

package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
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
	errs := []error{n.finishWork(ctx)}
	n.awaitWithdrawal(ctx)
	for _, srv := range servers {
		if err := srv.Shutdown(ctx); err != nil {
			errs = append(errs, fmt.Errorf("wait for HTTP requests: %w", err), srv.Close())
		}
	}
	_ = n.Close() // Err returns its error, or the failure that has preceded it
	return errors.Join(append(errs, n.Err())...)
}

// finishWork hands over what other nodes can take, and waits for the running tasks. A drain fails when the whole cluster stops,
// so that is no error.
func (n *Node) finishWork(ctx context.Context) error {
	if n.closing.Load() || n.core.Load() == nil {
		return nil
	}
	err := n.operator.Drain(ctx, true)
	if err == nil {
		return nil
	}
	n.log.Warn("drain not complete", "err", err)
	return n.operator.FinishTasks(ctx)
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

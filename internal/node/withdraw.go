package node

import (
	"context"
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

// Ready adds the withdrawal and the stop to the checks of the view. A program's own server may outlive its node.
func (o *operator) Ready() (bool, []admin.Check) {
	ready, checks := o.View.Ready()
	if o.owner.closing.Load() {
		return false, append(checks, admin.Check{Name: "stopping", Detail: "this node is closing, or has stopped"})
	}
	if o.withdrawal.end.Load() == nil {
		return ready, checks
	}
	return false, append(checks, admin.Check{Name: "stopping", Detail: "this node stops after its --shutdown-delay, and its last requests and tasks"})
}

package host

import (
	"context"
	"fmt"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
)

var _ exchange.Host = (*Manager)(nil)

// NotRemote returns those of the tasks that the service does not list as Remote; none if this node lacks the service.
func (m *Manager) NotRemote(service string, tasks []string) (others []string) {
	svc := m.env.Services[wire.ServiceID(service)]
	if svc == nil {
		return nil
	}
	for _, task := range tasks {
		if policy, err := svc.TaskPolicy(wire.AppendString(nil, task)); err != nil || !policy.Remote {
			others = append(others, task)
		}
	}
	return others
}

// IsRemote reports whether a call is a task that this node's release lists as Remote.
func (m *Manager) IsRemote(service string, c *DeferredCall) bool {
	svc := m.env.Services[wire.ServiceID(service)]
	if svc == nil || c.call.Kind != calls.Task {
		return false
	}
	policy, err := svc.TaskPolicy(c.Body)
	return err == nil && policy.Remote
}

// RemoteTasks returns the tasks that this node's release lists as Remote.
func (m *Manager) RemoteTasks() (all []exchange.Kind) {
	for _, svc := range m.env.Services {
		for _, policy := range svc.TaskPolicies() {
			if policy.Remote {
				all = append(all, exchange.Kind{Service: svc.Name, Task: policy.Name})
			}
		}
	}
	return all
}

// WarnOfIgnored raises the warning that a task on a node would, for an argument that its release lacks.
func (m *Manager) WarnOfIgnored(service, worker, task, argument string) {
	text := fmt.Sprintf("the task %q ran without the argument %q, which the release of the worker %q does not have: "+
		"upgrade all workers before the nodes set a new field, and have those stop setting one that was removed", task, argument, worker)
	m.env.Warnings.Raise(service, nil, vnodes.Warning{Kind: "argument_ignored", Subject: task + "." + argument, Text: text})
}

// AdoptTry starts a stand-in for the try of a worker, if this node leads its partition. It does not block.
func (m *Manager) AdoptTry(claim exchange.Claim) { m.deferred.AdoptTry(claim) }

// StandingOf asks the leader whether the try of a worker still counts.
func (m *Manager) StandingOf(ctx context.Context, claim exchange.Claim) (exchange.Standing, error) {
	return m.deferred.StandingOf(ctx, claim)
}

// CheckClaim is StandingOf, and reports only whether the claim stands.
func (m *Manager) CheckClaim(ctx context.Context, claim exchange.Claim) (stands bool, err error) {
	standing, err := m.StandingOf(ctx, claim)
	return standing == exchange.Claimed, err
}

// StoreLateSuccess has the leader take the result of a worker's try that was given up, unless it is too late for that.
func (m *Manager) StoreLateSuccess(ctx context.Context, claim exchange.Claim, result taskcall.Value) error {
	return m.deferred.StoreLateSuccess(ctx, claim, result)
}

// RunForWorker has the leader run a command of a worker's try, once for its number.
func (m *Manager) RunForWorker(ctx context.Context, claim exchange.Claim, number uint64, command []byte) (work.Receipt, error) {
	return m.deferred.RunForWorker(ctx, claim, number, command)
}

// Unserved returns the due tasks for which no worker asks, in this node's share of the partitions.
func (m *Manager) Unserved() []exchange.Unserved { return m.deferred.Unserved() }

// Queue returns the queue of a task; "" if it names none.
func (c *DeferredCall) Queue() string {
	if c.call.Kind != calls.Task {
		return ""
	}
	return header.QueueOf(c.Body)
}

// OnWorker reports whether a worker has been given a try of the task, whose outcome is not stored yet.
func (c *DeferredCall) OnWorker() bool { return c.call.Claim.OnWorker() }

// HasWorkerTimeout reports whether that try has begun with a WorkerTimeout.
func (c *DeferredCall) HasWorkerTimeout() bool { return c.call.WorkerTimeout > 0 }

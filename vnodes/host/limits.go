package host

import (
	"slices"
	"sync"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// HasLimits reports whether a task of the service has a Limit.
func (m *Manager) HasLimits(service string) bool {
	svc := m.env.Services[wire.ServiceID(service)]
	return svc != nil && slices.ContainsFunc(svc.TaskPolicies(), func(p taskcall.Policy) bool { return p.Limit.Set() })
}

// AwaitedLimit returns the policy and the group of a task that is due and needs a permit. The record of a task does not show
// the first two seconds of a try, so such a task seems to wait too.
func (m *Manager) AwaitedLimit(service string, c *DeferredCall) (policy taskcall.Policy, group string, waits bool) {
	svc := m.env.Services[wire.ServiceID(service)]
	if svc == nil || c.call.Lane != hidden.Tasks || c.call.Claim.Token != 0 || c.Time.After(m.env.Now()) {
		return policy, "", false
	}
	policy, err := svc.TaskPolicy(c.call.Body)
	if err != nil || tasks.ClassOf(&c.call, &policy).Scope != tasks.Cluster {
		return policy, "", false
	}
	var own sync.WaitGroup // an author's code needs a goroutine of the node's own: see contain.Pool.Run
	own.Go(func() { group, waits = m.env.GroupOf(svc, c.partition, c.call) })
	own.Wait()
	return policy, group, waits
}

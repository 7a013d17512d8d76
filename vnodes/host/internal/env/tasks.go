package env

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/internal/platform/builtin"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// groupTime is how long the function of a LimitPer may take.
const groupTime = 2 * time.Second

// TaskCall describes a run of the service's code for the task c.
func TaskCall(ctx context.Context, svc *service.Service, p ring.Partition, c *calls.Call) contain.Call {
	_, task := header.Parse(c.Body, header.Task)
	return contain.Call{Ctx: ctx, Kind: contain.Task, Service: svc.Name, Partition: uint16(p), Bucket: c.Bucket, Key: c.Key, Body: task, ID: c.ID, Due: c.Time}
}

// GroupOf returns the group of a task that has a Limit. That runs an author's code, which counts as a part of the task, so a
// task whose group function ends processes is parked. known is false while the task waits under that suspicion.
func (e *Env) GroupOf(svc *service.Service, p ring.Partition, c calls.Call) (group string, known bool) {
	policy, _ := svc.TaskPolicy(c.Body) // a task that this release lacks has no groups
	if !policy.Grouped {
		return "", true
	}
	c.Key = bytes.Clone(c.Key) // a function that is abandoned outlives the caller
	c.Body = bytes.Clone(c.Body)
	call := TaskCall(e.Ctx, svc, p, &c)
	call.Limit = groupTime
	find := func() ([]byte, error) {
		group, err := svc.Proto.(taskcall.Declarer).TaskGroup(string(c.Key), c.Body)
		return []byte(taskcall.GroupName(group)), err
	}
	result := e.Handlers.Run(&call, contain.HandlerFunc(func(*contain.Runner) ([]byte, error) { return e.Guard(svc, p, find) }))
	if result.Failure != nil && result.Failure.Reason == contain.Postponed {
		return "", false
	}
	if result.Err != nil {
		e.Warnings.Raise(svc.Name, c.Key, vnodes.Warning{
			Kind: "task_without_group", Subject: policy.Name,
			Text: fmt.Sprintf(`LimitPer of the task %s has failed, so such tasks share the group "": mend its function: %v`, policy.Name, result.Err),
		})
	}
	return string(result.Reply), true
}

// declareLimits tells the broker and the exchange of the tasks that have a Limit.
func (e *Env) declareLimits() {
	for _, svc := range e.Services {
		for _, policy := range svc.TaskPolicies() {
			if !policy.Limit.Set() {
				continue
			}
			e.Permits.Declare(permits.Name{Service: svc.Name, Task: policy.Name}, policy.FormerNames(), permits.RuleOf(&policy))
			if policy.Remote {
				e.Workers.DeclareLimited(svc.Name, policy.Name)
			}
		}
	}
}

// NoteLoss must be called before a slot serves that may lack committed writes. It does not block.
func (e *Env) NoteLoss(id service.VnodeID, why string) {
	if e.Services[id.Service].BuiltIn && id.Partition == builtin.PermitsHome {
		e.Log.Warn("records of permits may have been lost: tasks with a Limit wait for the longest lease", "reason", why)
		e.Permits.NoteLoss()
	}
}

// warnOfLongTimeouts names the tasks that the operator's task limit would end before their Timeout.
func (e *Env) warnOfLongTimeouts() {
	for _, svc := range e.Services {
		for _, policy := range svc.TaskPolicies() {
			if limit := e.Handlers.TaskLimit(policy.Timeout, policy.Heartbeat); limit > 0 && limit < policy.Timeout {
				e.Warnings.Raise(svc.Name, nil, vnodes.Warning{
					Kind: "timeout_over_task_limit", Subject: policy.Name,
					Text: fmt.Sprintf("the task %s has a Timeout of %v, but --task-limit ends each try after %v: raise or remove that setting", policy.Name, policy.Timeout, limit),
				})
			}
		}
	}
}

package slot

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/services/schema"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
)

// limitOfCalls returns the limit for the timers, messages and tasks that t's command makes.
func (t *commandTx) limitOfCalls() calls.Limit {
	call := t.handle.Call()
	finishes := call.Reserve || call.Memo.Purges > 0
	switch {
	case t.deferred == nil && finishes:
		return calls.ForReserve
	case t.deferred == nil:
		return calls.ForCaller
	case string(t.command.r.Call.Body) == schema.PurgeOrder: // an operator's
		return calls.Unlimited
	case t.deferred.Number != 0 && !finishes:
		return calls.ForArrival
	case t.deferred.RetriedRunaway():
		return calls.ForRetried
	}
	return calls.ForDeferred
}

// chainOfCalls returns their chain. With Tx.UseReserve, a caller's command or its message continues earlier work.
func (t *commandTx) chainOfCalls() calls.Chain {
	resumes := t.handle.Call().Reserve
	c := t.deferred
	switch {
	case c == nil && !resumes:
		return calls.Chain{}
	case c == nil:
		command := calls.Call{Owner: t.owner(), ID: hidden.Time(t.v.env.Now())}
		return command.NextChain().Resumed()
	case resumes && c.Kind == calls.Message && c.Chain == calls.Chain{}:
		return c.NextChain().Resumed()
	}
	return c.NextChain()
}

// LimitedGroup implements calls.Groups.
func (t *commandTx) LimitedGroup(task []byte) (g calls.Group, limited bool) {
	policy, _ := t.v.Service.TaskPolicy(task) // a task that this release lacks has no Limit
	g.Task = policy.Name
	if policy.Grouped {
		g.Name = t.groupOf(task)
	}
	return g, policy.Limit.Set()
}

// groupOf returns the group that LimitPer would give a task of t's key.
func (t *commandTx) groupOf(task []byte) (group string) {
	c := calls.Call{Owner: t.owner(), Body: task}
	var own sync.WaitGroup // the command may run on its caller's goroutine: see contain.Pool.Run
	own.Go(func() { group, _ = t.v.env.GroupOf(t.v.Service, t.v.ID.Partition, c) })
	own.Wait()
	return group
}

// WarnOfGroup implements calls.Groups.
func (t *commandTx) WarnOfGroup(g calls.Group, bytes int64) {
	text := fmt.Sprintf("%v has %d MiB of waiting and parked tasks in one partition. "+
		"At the partition's limit, callers' commands that start more of them fail with overload, but those that messages start are still stored: "+
		"see ringcore service pending %s, and mend what the tasks call, or drop them", g, bytes>>20, t.v.Service.Name)
	t.Warn(bridge.Warning{Kind: "large_group", Subject: g.Task + " " + g.Name, Text: text, Lasts: time.Hour})
}

// warnIfRunaway warns if a deferred call has failed because its chain may not grow.
func (t *commandTx) warnIfRunaway(c *calls.Call, failed error) {
	if !errors.Is(failed, calls.ErrRunaway) {
		return
	}
	method := t.v.methodOf(c.Body)
	text := fmt.Sprintf("a %v of the method %q could add no more calls: %v. It is tried again and then parked: see ringcore service pending %s. "+
		"If so much work is intended, ringcore service retry lets the parked calls pass",
		c.Kind, method, failed, t.v.Service.Name)
	t.Warn(bridge.Warning{Kind: "runaway_chain", Subject: method, Text: text, Lasts: time.Hour})
}

package deferred

import (
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/header"
)

// tellWitness reports a successful try to the test hook of a simulated node, its contain.Witness. The hook may ask to
// run the task a second time, to test that it is idempotent. tellWitness then returns the second result, and otherwise
// first.
func (t *taskTry) tellWitness(first contain.Result) contain.Result {
	if first.Err != nil || t.ctx.Err() != nil {
		return first
	}
	v := t.r.v
	_, task := header.Parse(t.call.Body, header.Task)
	again := t.r.Handlers.TaskRan(&contain.Call{
		Kind: contain.Task, Service: v.Service.Name, Partition: uint16(v.ID.Partition), Bucket: t.call.Bucket, Key: t.call.Key, Body: task,
	})
	if !again {
		return first
	}
	return t.contain(t.ctx, t.execute)
}

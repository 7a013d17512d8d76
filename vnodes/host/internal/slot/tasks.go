package slot

import (
	"bytes"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// serveRelay runs what a try sends that has begun under an earlier lead.
func (n *nested) serveRelay(store calls.Store, body []byte) ([]byte, error) {
	if !n.x.v.DecideByRole(admission.Timer).Runs() {
		return nil, wire.Errorf(wire.Refused, "this cluster is not the primary, and runs no tasks")
	}
	return tasks.ServeRelay(store, n, n.x.v.Service, body)
}

// elseOf implements tasks.Else. A failure of the service's code is logged, and must not keep an operator from dropping
// the task.
func (v Turn) elseOf(task *calls.Call, why error) []byte {
	user, ok := v.User().(vnodes.Tasker)
	if !ok {
		return nil
	}
	run := tasks.Describe(task, v.Service.Name)
	body := bytes.Clone(task.Body) // a hook that is abandoned outlives the command
	call := contain.Call{Ctx: v.env.Ctx, Kind: contain.Hook, Service: v.Service.Name, Partition: uint16(v.ID.Partition), Body: []byte("TaskFailed")}
	hook := func(*contain.Runner) ([]byte, error) {
		return v.env.Guard(v.Service, v.ID.Partition, func() ([]byte, error) { return user.TaskFailed(run, body, why), nil })
	}
	return v.env.Handlers.Run(&call, contain.HandlerFunc(hook)).Reply
}

package slot

import (
	"errors"

	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/tally"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// TallyOf returns the figures of the method of svc that c calls. The calls of a vnode on bytes have no name.
func (v *Vnode) TallyOf(svc *service.Service, c *calls.Call) *tally.Method {
	name, _, ok := header.Method(c.Body)
	if _, typed := svc.Proto.(vnodes.Describer); !typed || !ok {
		name = nil
	}
	return v.env.Tally.Method(svc.Name, c.Kind.String(), name)
}

// TallyOfTask is TallyOf for a task of the vnode's own service.
func (v *Vnode) TallyOfTask(name string) *tally.Method {
	if _, typed := v.Service.Proto.(vnodes.Describer); !typed {
		name = ""
	}
	return v.env.Tally.Method(v.Service.Name, calls.Task.String(), []byte(name))
}

// Count adds the try to the node's figures. interrupted says that the node or a cancel has ended it.
func (t Try) Count(err error, interrupted bool) {
	if t.call.Kind != calls.Chore {
		t.v.TallyOf(t.v.Service, t.call).CountTry(t.result(err, interrupted), t.began, err)
	}
}

func (t Try) result(err error, interrupted bool) tally.Result {
	if err == nil {
		return tally.OK
	}
	_, busy := errors.AsType[*taskcall.BusyError](err)
	switch {
	case interrupted:
		return tally.Interrupted
	case busy && t.call.Kind == calls.Task, calls.Lacks(err):
		return tally.Postponed
	case question.IsRefusal(err):
		return tally.Refused
	}
	return tally.Failed
}

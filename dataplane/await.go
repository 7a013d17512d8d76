package dataplane

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/enduser"
	"github.com/ringcore/ringcore/internal/services/header"
)

// Await starts a wire.OpAwait. done is called once, from any goroutine, at the latest soon after ctx ends. It must
// neither block nor change the reply.
func (r *Router) Await(ctx context.Context, service string, call wire.Call, done func(reply []byte, err error)) {
	r.routing.Await(ctx, wire.ServiceID(service), call, "", wire.ReplyFunc(func(code wire.Code, epoch uint64, body []byte) {
		if code != wire.OK {
			done(nil, &wire.Error{Code: code, Message: string(body), Epoch: epoch})
			return
		}
		done(body, nil)
	}))
}

func (r *Router) serveAwait(req *Request) {
	call, err := wire.ParseCall(req.Body)
	if req.From == "" && header.NamesUser(call.Body) {
		err = enduser.ErrUnvouched
	}
	if err != nil {
		req.Reply(wire.BadRequest, r.routing.Epoch(), []byte(err.Error()))
		return
	}
	r.routing.Await(req.Context(), req.Service, call, req.From, req)
}

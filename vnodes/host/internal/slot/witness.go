package slot

import (
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/contain"
)

// tellWitness tells the contain.Witness of a simulated node that t's handler has returned.
func (t *commandTx) tellWitness(kind contain.Kind) {
	if t.handler.failure != nil {
		return
	}
	c := t.handle.Call()
	decided := t.v.env.Handlers.CommandRan(&contain.Call{
		Kind: kind, Service: t.v.Service.Name, Partition: uint16(t.v.ID.Partition), Bucket: c.Bucket, Key: c.Key, Body: t.handler.body,
	})
	if decided == nil {
		return
	}
	caller := t.command.r.Replier
	t.command.r.Replier = wire.ReplyFunc(func(code wire.Code, epoch uint64, body []byte) {
		decided()
		caller.Reply(code, epoch, body)
	})
}

package dataplane

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// readNow answers an operation here and now, if it is a query that one replica is to answer,
// this node is one, and its vnode need not wait for anything. That is most reads, and they
// need nothing of what makes an operation: no other replica is asked, now or later. If it
// reports false nobody has heard anything, and an operation is to begin; where others can
// answer what failed here is such a case. began is when the query's turn came, ended when it
// was answered; outside says that no other node has passed it on.
func (r *Router) readNow(op wire.Op, service uint32, call *wire.Call, flags wire.Flags, began, deadline time.Time, outside bool) (a result, ended time.Time, ok bool) {
	switch {
	case op != wire.OpQuery, r.tracer != nil, r.last.Load(), r.drain(r.self):
		return a, ended, false
	case flags&(wire.FlagFallback|wire.FlagHeld) != 0: // others hold something for the slot, or may
		return a, ended, false
	case !deadline.IsZero() && !began.Before(deadline):
		return a, ended, false
	}
	info, ok := r.local.Service(service)
	if !ok {
		return a, ended, false
	}
	c, props := *call, r.buckets(call.Bucket)
	props.Fill(&c, true)
	g := r.rings.Ring()
	p := ring.Locate(ring.HashKey(c.Bucket, c.Key), g.Q())
	slots := g.Replicas(p, info.N)
	me, readable := placeOf(slots, r.self), 0
	for i := range slots {
		if !slots[i].CatchingUp {
			readable++
		}
	}
	if me < 0 || slots[me].CatchingUp || readQuorum(&info, &c, readable) != 1 {
		return a, ended, false
	}
	code, reply, ok := r.local.ReadNow(wire.Request{
		Op: wire.OpRead, Service: service, Partition: uint16(p), Gen: uint64(g.Gen(p)), Epoch: uint64(g.Epoch),
		Call: c, // no deadline: the read completes within this call
	})
	if !ok || judge(code) != final || replicaFails(code) && len(slots) > 1 {
		return a, ended, false
	}
	if ended = time.Now(); outside {
		r.meter.note(service, info.Name, wire.OpQuery, code, ended.Sub(began))
	}
	return result{code, uint64(g.Epoch), reply, true}, ended, true
}

// readQuorum is how many of the readable slots must answer query c.
func readQuorum(info *wire.ServiceInfo, c *wire.Call, readable int) int {
	if !info.Resolves && c.Quorum == wire.QuorumDefault && c.Primary == wire.QuorumDefault {
		return 1
	}
	return max(quorum(c.Quorum, readable), primaryQuorum(c.Primary, readable), 1)
}

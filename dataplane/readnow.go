package dataplane

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// readNow is the fast path of most reads. It answers a query without an operation if one replica
// suffices, this node is one, and its vnode need not wait. No other replica is asked, then or
// later. If it returns false, as after a local failure that another replica may not share,
// nothing was reported and the caller must start an operation. began and ended time the query;
// outside means that no other node forwarded it.
func (r *Router) readNow(op wire.Op, service uint32, call *wire.Call, flags wire.Flags, began, deadline time.Time, outside bool) (a result, ended time.Time, ok bool) {
	switch {
	case op != wire.OpQuery, r.tracer != nil, r.last.Load(), r.drain(r.self):
		return a, ended, false
	case flags&(wire.FlagFallback|wire.FlagHeld) != 0: // other nodes may hold hints for the slot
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
	p := g.Locate(c.Bucket, c.Key)
	slots := g.Replicas(p, info.N)
	me, readable := slotIndex(slots, r.self), 0
	for i := range slots {
		if !slots[i].CatchingUp {
			readable++
		}
	}
	exact := info.IsExact(c.Bucket) && c.Copies(readable) <= readable
	if me < 0 || g.Policy.Services[info.Name].Changing() || slots[me].CatchingUp || !exact && readQuorum(&info, &c, readable) != 1 {
		return a, ended, false
	}
	code, reply, ok := r.local.ReadNow(wire.Request{
		Op: wire.OpRead, Service: service, Partition: uint16(p), Gen: uint64(g.Gen(p)), Epoch: uint64(g.Epoch),
		Exact: exact, Hasty: outside, Call: c, // no deadline: the read completes within this call
	})
	if !ok || judge(code) != final || replicaFails(code) && len(slots) > 1 {
		return a, ended, false
	}
	if ended = time.Now(); outside {
		r.meter.record(service, info.Name, wire.OpQuery, call, code, ended.Sub(began))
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

package routing

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/internal/meter"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/metadata/ring"
)

// readNow is the fast path of most reads. It answers a query without an operation if one replica
// suffices, this node is one, and its vnode need not wait. No other replica is asked, then or
// later. If it returns the zero result, as after a local failure that another replica may not share,
// nothing was reported and the caller must start an operation. outside means that no other node
// forwarded the query.
func (r *Router) readNow(op wire.Op, service uint32, call *wire.Call, flags wire.Flags, began, deadline time.Time, transit time.Duration, outside bool) (a result, ended time.Time) {
	var t route
	switch {
	case r.Off.Has(fastpath.ReadNow):
	case flags&(wire.FlagFallback|wire.FlagHeld) != 0: // other nodes may hold hints for the slot
	case op != wire.OpQuery, r.mayBeSlow(service):
	case (deadline.IsZero() || began.Before(deadline)) && t.find(r, op, service, call, began):
		a = t.read(t.ring.Locate(call.Bucket, call.Key), call.Key, call.Body, outside)
	}
	if !a.ended {
		return a, ended
	}
	ended = time.Now()
	if outside {
		r.Meter.Record(service, t.info.Name, wire.OpQuery, call, a.code, a.body, ended.Sub(began), meter.Wait{Transit: transit})
	}
	return a, ended
}

// route is what calls have in common that differ only in key and body.
type route struct {
	r       *Router
	service uint32
	info    wire.ServiceInfo
	call    wire.Call // with the bucket's defaults
	ring    *ring.Ring
	exact   bool
	began   time.Time
}

// find sets t to the route of call. It reports false if each such call needs its own operation.
func (t *route) find(r *Router, op wire.Op, service uint32, call *wire.Call, began time.Time) (ok bool) {
	if r.last.Load() || r.Avoided(r.Self) {
		return false
	}
	if t.info, ok = r.Local.Service(service); !ok {
		return false
	}
	t.r = r
	t.service = service
	t.call = *call
	t.ring = r.Rings.Ring()
	t.exact = t.info.IsExact(call.Bucket)
	t.began = began
	props := r.Buckets(call.Bucket)
	props.Fill(&t.call, op == wire.OpQuery)
	return cluster.Admit(t.ring, admission.Operation).Runs() && !t.ring.Policy.Services[t.info.Name].Changing()
}

// read runs a query of partition p on the local replica, under readNow's conditions. Otherwise it
// returns the zero result.
func (t *route) read(p ring.Partition, key, body []byte, outside bool) result {
	g := t.ring
	c := &t.call
	slots := g.Replicas(p, t.info.N)
	me := cluster.SlotIndex(slots, t.r.Self)
	readable := 0
	for i := range slots {
		if !slots[i].CatchingUp {
			readable++
		}
	}
	exact := t.exact && c.Copies(readable) <= readable
	if me < 0 || slots[me].CatchingUp || !exact && readQuorum(&t.info, c, readable) != 1 {
		return result{}
	}
	c.Key, c.Body = key, body
	code, reply, ok := t.r.Local.ReadNow(wire.Request{
		Op: wire.OpRead, Service: t.service, Partition: uint16(p), Gen: uint64(g.Gen(p)), Epoch: uint64(g.Epoch),
		Exact: exact, Hasty: outside, Arrived: t.began, Call: *c, // no deadline: the read completes within this call
	})
	if !ok || judge(code) != final || replicaFails(code) && len(slots) > 1 {
		return result{}
	}
	return result{code, uint64(g.Epoch), reply, true}
}

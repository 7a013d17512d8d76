package slot

import "github.com/ringcore/ringcore/dataplane/wire"

// handle runs one request. Worker only.
func (v *Vnode) handle(r *wire.Request) {
	if v.Late(r) {
		v.env.Fail(r, wire.Deadline, "the deadline passed before the work was done")
		return
	}
	v.applyDoubts()
	g := v.Gate()
	switch verdict, code := g.admits(r); verdict {
	case hold:
		if r.Hasty && !r.Exact && g.Phase == Recovering {
			v.env.Fail(r, wire.NotReadable, "the slot waits for what others have taken for it")
			return
		}
		v.Hold(r)
	case behind:
		v.table.FetchAndRetry(r)
	case reject:
		v.env.Fail(r, code, g.Reason)
	default:
		v.serve(r, g)
	}
}

// serve runs a request that the gate g has admitted. Worker only.
func (v *Vnode) serve(r *wire.Request, g *Gate) {
	switch {
	case r.Op == wire.OpCommand && v.table.stopping.Load():
		v.env.Fail(r, wire.ShuttingDown, "the node is stopping: the command was not run")
	case v.refused(r):
	case r.Call.Imports():
		v.importRecords(r)
	case v.pausedFor(r.Op):
		v.env.FailErr(r, errResizing)
	case v.wrongMode(g, r):
		v.env.Fail(r, wire.Stale, "the bucket or the service has changed")
	case v.converting(r):
		v.awaitConversion(r)
	case v.waitsForDrain(r):
		v.Hold(r)
	case v.waitsForTurn(r):
		v.lineUp(r)
	case r.Op == wire.OpConsensus && v.ID.Fallback == "":
		v.JoinLog().Handle(r)
	case r.Exact:
		v.JoinLog().Serve(r)
	case v.draining(g):
		v.Log().Drain(r)
	case r.Op == wire.OpEffect:
		v.effect(r)
	case !v.refreshFor(r):
	case r.Op == wire.OpCommand:
		v.command(r)
	case r.Op == wire.OpRead:
		v.answerInTurn(r)
	default:
		v.env.Fail(r, wire.BadRequest, "vnodes run commands, reads and effects")
	}
}

// exact reports whether commands to bucket go through the log.
func (v *Vnode) exact(g *Gate, bucket string) bool {
	return v.Service.Info.Exact != nil && g.Voting != nil && !g.Voting.Sole && v.Service.Info.Exact(bucket)
}

// wrongMode reports whether r was planned for a leader although there is none, or the reverse.
func (v *Vnode) wrongMode(g *Gate, r *wire.Request) bool {
	return (r.Op == wire.OpCommand || r.Op == wire.OpRead && !r.Exact) && r.Exact != v.exact(g, r.Call.Bucket)
}

// sole reports whether the slot is the only replica. It goes by the gate, which admitted the running
// request: the ring may be newer.
func (v *Vnode) sole() bool {
	voting := v.Gate().Voting
	return voting != nil && voting.Sole
}

// draining reports whether the slot has become the only replica and has yet to apply its log.
func (v *Vnode) draining(g *Gate) bool {
	return g.Voting != nil && g.Voting.Sole && v.Log() != nil && v.Log().Unfinished()
}

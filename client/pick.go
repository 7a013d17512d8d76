package client

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/metadata/ring"
)

// pick returns the next node to try for partition p, or nil if all were tried. Readable replicas
// come first, in the order of leaders: near ones, then distant, then avoided or disconnected. Other nodes follow, and
// last those that failed recently.
func (v *view) pick(p ring.Partition, tried []*peer) *peer {
	replicas := v.ring.Assignments[p].Replicas
	var far, stopping *peer
	preferred := v.leaders.Slots(p, replicas)
	for _, slot := range preferred[:len(replicas)] {
		x := replicas[slot]
		q := v.peers[x.Node]
		switch {
		case q == nil || x.CatchingUp || slices.Contains(tried, q) || !q.usable():
		case v.avoided[q], q.isolated.Load() > 0:
			stopping = cmp.Or(stopping, q)
		case v.far(q, replicas, farTrip):
			far = cmp.Or(far, q)
		case far != nil && q.trip.Load() == 0: // it may be as far, and another is known to be near
		default:
			return q
		}
	}
	if q := cmp.Or(far, stopping); q != nil {
		return q
	}
	var shunned *peer
	for i := range v.order {
		q := v.order[(int(p)+i)%len(v.order)] // other partitions begin elsewhere
		if slices.Contains(tried, q) {
			continue
		}
		if q.usable() {
			return q
		}
		if shunned == nil {
			shunned = q
		}
	}
	return shunned
}

// first returns the node for the first try. That is pick's choice, except for quorum reads,
// which any replica coordinates equally well. Those are concentrated on few nodes, because
// larger batches mean fewer wakeups. Each client ranks the nodes differently, and skips a busy
// one.
func (c *Client) first(v *view, partition ring.Partition, r *request) (lead *peer) {
	replicas := v.ring.Assignments[partition].Replicas
	if len(replicas) > 1 && v.quorumRead(r) && !c.long(r) {
		for _, x := range replicas {
			q := v.peers[x.Node]
			if q != nil && !x.CatchingUp && (lead == nil || q.rank < lead.rank) && q.usable() && q.takesMore() && !v.avoided[q] && !v.far(q, replicas, leadTrip) {
				lead = q
			}
		}
	}
	if lead != nil {
		return lead
	}
	return v.pick(partition, nil)
}

// quorumRead reports whether r reads several replicas, as far as the client can tell. A read of
// one replica goes to the owner, which sees this client's writes first.
func (v *view) quorumRead(r *request) bool {
	q := v.readQuorum(r)
	return r.op == wire.OpQuery && !v.toLeader(r) && (q > One || q == wire.QuorumDefault && r.service == kvService)
}

// hedged reports whether r is a query that another node could answer sooner than a slow one.
func (c *Client) hedged(v *view, r *request) bool {
	return r.op == wire.OpQuery && !c.off.Has(fastpath.Hedges) && (!v.toLeader(r) || v.readQuorum(r) == One)
}

func (v *view) readQuorum(r *request) Quorum {
	return cmp.Or(r.call.Quorum, v.quorums[r.call.Bucket].R)
}

// far reports whether q's round-trip time is at least least, and much longer than another usable
// replica's. With q as coordinator, a write would cross the slow link four times instead of
// never.
func (v *view) far(q *peer, replicas []ring.Replica, least time.Duration) bool {
	trip := q.trip.Load()
	if trip < int64(least) {
		return false
	}
	return slices.ContainsFunc(replicas, func(x ring.Replica) bool {
		near := v.peers[x.Node]
		if near == nil || x.CatchingUp || !near.usable() || v.avoided[near] {
			return false
		}
		t := near.trip.Load()
		return t > 0 && t*farTimes <= trip
	})
}

package routing

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/slowcall"
	"github.com/ringcore/ringcore/metadata/ring"
)

// readStep is what follows a replica's reply.
type readStep uint8

const (
	askMore    readStep = iota // the attempt goes on, or has ended before
	passOn                     // the reply is the answer
	resolveAll                 // a quorum has replied
	notFound                   // a quorum has found nothing
	tooFew                     // no replica is left to ask
)

// answered handles the reply for slot i, from its node or a fallback.
func (q *read) answered(i int, node ring.NodeID, code wire.Code, epoch uint64, body []byte) {
	step := q.record(i, node, code, epoch, body)
	if step != askMore {
		q.o.heard(node, code)
	}
	switch step {
	case askMore:
		q.askReplicas()
	case passOn:
		q.o.finish(code, body)
	case resolveAll:
		q.resolve()
	case notFound:
		q.repairIfDifferent()
		q.o.finish(wire.NotFound, body)
	case tooFew:
		q.quorumFailed(q.notMet(len(q.replies), int(q.slotted)))
	}
}

// record counts a reply. With any step but askMore it has closed the attempt, and the caller continues the operation.
func (q *read) record(i int, node ring.NodeID, code wire.Code, epoch uint64, body []byte) (step readStep) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.open--
	if q.closed {
		return askMore
	}
	switch {
	case replicaFails(code):
		q.fail(node, code, ring.Epoch(epoch), body)
	case q.need == 1, code != wire.OK && code != wire.NotFound:
		step = passOn
	case code == wire.OK:
		q.replies = append(q.replies, body)
	default:
		q.missing++
	}
	if !replicaFails(code) && !q.isFallback(i) {
		q.slotted++
	}
	switch {
	case step == passOn:
	case len(q.replies) >= q.need && int(q.slotted) >= q.needPR:
		step = resolveAll
	case int(q.missing) >= q.need && int(q.slotted) >= q.needPR:
		step = notFound
	case q.next == q.n && q.open == 0:
		step = tooFew
	case q.mayBeSlow && q.outdated && !q.mayReachQuorum():
		step = tooFew // the query must be planned again, so waiting for the handlers that still run would waste its time
	default:
		// OK and NotFound replies do not add up: one kind must reach need.
		q.want = max(q.want, q.need+min(int(q.missing), len(q.replies)))
		return askMore
	}
	q.closed = true
	q.o.budget.Give(q.held)
	return step
}

// mayReachQuorum reports whether the replicas that have not answered yet can complete a quorum. It is called with mu held.
func (q *read) mayReachQuorum() bool {
	return max(len(q.replies), int(q.missing))+q.open+q.n-q.next >= q.need
}

// fail notes why a replica does not count. It is called with mu held.
func (q *read) fail(node ring.NodeID, code wire.Code, epoch ring.Epoch, body []byte) {
	if q.code != wire.Overload {
		q.code, q.text = code, body
	}
	if judge(code) == replan {
		q.outdated = true
		q.o.noteEpoch(epoch, node)
	}
}

// repairIfDifferent schedules a read repair unless the replies agree.
func (q *read) repairIfDifferent() {
	if slices.ContainsFunc(q.replies, func(reply []byte) bool { return q.missing > 0 || !bytes.Equal(reply, q.replies[0]) }) {
		q.o.repairLater()
	}
}

// resolve has the service combine the replies, and answers the caller.
func (q *read) resolve() {
	o := q.o
	q.repairIfDifferent()
	local, ok := o.r.Local.(slowcall.Host)
	if !ok || !local.HandlersMayHang(o.service) {
		o.resolved(o.r.Local.Resolve(o.service, o.part, o.call.Body, q.replies))
		return
	}
	// This goroutine has brought the last reply, and may be the reader of a connection that all services share.
	started := o.r.goroutines.Go(func() { o.resolved(local.ResolveContained(o.service, o.part, &o.call, q.replies)) })
	if !started {
		o.giveUp()
	}
}

// resolved answers the caller with the service's combination of the replies.
func (o *operation) resolved(reply []byte, err error) {
	if err != nil {
		e := cluster.AsError(err)
		o.finish(e.Code, []byte(e.Message))
		return
	}
	o.finish(wire.OK, reply)
}

// quorumFailed ends an attempt that too few replicas answered.
func (q *read) quorumFailed(why []byte) {
	o := q.o
	switch {
	case q.outdated:
		o.lastCode, o.lastText = q.code, q.text
		o.retry()
	case len(q.slots) == 1:
		o.answered(o.r.Self, q.code, 0, q.text)
	case q.code == wire.Overload:
		o.finish(wire.Overload, append(why, "; "+string(q.text)...))
	case !time.Now().Before(o.deadline):
		o.finish(wire.Deadline, append(why, " before the deadline"...))
	case !o.retryBriefly():
		o.finish(wire.QuorumNotMet, why)
	}
}

// notMet describes which quorum, R or PR, the replies do not meet.
func (q *read) notMet(answers, slotted int) []byte {
	if slotted < q.needPR {
		return cluster.NotMet("pr", slotted, q.needPR, len(q.slots))
	}
	return cluster.NotMet("r", answers, q.need, len(q.slots))
}

// readQuorum is how many of the readable slots must answer query c.
func readQuorum(info *wire.ServiceInfo, c *wire.Call, readable int) int {
	if !info.Resolves && c.Quorum == wire.QuorumDefault && c.Primary == wire.QuorumDefault {
		return 1
	}
	return max(cluster.Quorum(c.Quorum, readable), cluster.PrimaryQuorum(c.Primary, readable), 1)
}

// Bounds of read repair.
const (
	repairsQueued = 1024                   // more are dropped: another read, or anti-entropy, finds the difference again
	repairsAtOnce = 4                      // repairs that ask replicas at a time
	repairAfter   = 100 * time.Millisecond // replicas mostly differ because a write is under way: it settles meanwhile
	repairTimeout = 2 * time.Second        // for the answers of all replicas, twice in a repair
)

// Reconciler compares what replicas hold. Its method may be called from any goroutine.
type Reconciler interface {
	// Reconcile takes the replies of some replicas of p to one OpRead with FlagRecords. It returns,
	// in the same order, the effect that brings each replica up to date, or nil if it needs none.
	Reconcile(service uint32, p ring.Partition, records [][]byte) (effects [][]byte, err error)
}

// RepairCounts say what read repair has done.
type RepairCounts struct {
	Compared int64 // reads whose replicas differed and were compared
	Dropped  int64 // such reads beyond the queue's bound
	Brought  int64 // replicas that were repaired
}

// readRepair reconciles, in the background, replicas that a read found to differ. It fetches the
// query's records from the live readable slots, and sends each what it lacks. Fallbacks take no
// part. A repair's own reads never trigger another repair.
type readRepair struct {
	running chan struct{} // has an element for each repair that is asking replicas

	mu   sync.Mutex             // held to add or remove a key
	keys map[repairKey]struct{} // of waiting and running repairs, each on a goroutine

	compared, dropped, brought atomic.Int64
}

type repairKey struct {
	service     uint32
	bucket, key string
}

// Repairs says what read repair has done since the Router was made.
func (r *Router) Repairs() RepairCounts {
	x := &r.repairs
	return RepairCounts{Compared: x.compared.Load(), Dropped: x.dropped.Load(), Brought: x.brought.Load()}
}

// repairLater schedules the repair of o's key, unless there is one. It does not block, and copies what o's caller may
// change once it has been answered.
func (o *operation) repairLater() {
	r := o.r
	x := &o.r.repairs
	key := repairKey{o.service, o.call.Bucket, string(o.call.Key)}
	if r.Reconciler == nil || !x.add(key) {
		return
	}
	call := o.call
	info := o.info
	call.Key = []byte(key.key)
	call.Body = bytes.Clone(call.Body)
	r.goroutines.Go(func() {
		defer x.remove(key)
		if system.Sleep(r.stop, r.Trips.Wait(repairAfter, 1)) {
			x.running <- struct{}{}
			r.repair(key.service, &info, &call)
			<-x.running
		}
	})
}

// add reports whether key is new, and there is room for it.
func (x *readRepair) add(key repairKey) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if _, known := x.keys[key]; known {
		return false
	}
	if len(x.keys) >= repairsQueued {
		x.dropped.Add(1)
		return false
	}
	x.keys[key] = struct{}{}
	return true
}

func (x *readRepair) remove(key repairKey) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.keys, key)
}

// repair compares what the replicas hold now, which may be the same by now, and sends each what it lacks.
func (r *Router) repair(service uint32, info *wire.ServiceInfo, call *wire.Call) {
	if r.stop.Err() != nil {
		return
	}
	g := r.Rings.Ring()
	part := g.Locate(call.Bucket, call.Key)
	read := wire.AppendCall(nil, call)
	var requests []cluster.Exchange
	for i, s := range g.Replicas(part, info.N) {
		if !s.CatchingUp && r.Up(s.Node) {
			requests = append(requests, cluster.Exchange{Node: s.Node, Slot: uint8(i), Body: read})
		}
	}
	h := requestHeader(wire.OpRead, wire.FlagRecords, service, g, part)
	replicas := slices.Collect(r.AskAll(r.stop, h, call, requests, time.Now().Add(r.Trips.Wait(repairTimeout, roundtrip.Request))))
	if len(replicas) < 2 {
		return
	}
	records := make([][]byte, len(replicas))
	for i := range replicas {
		records[i] = replicas[i].Body
	}
	effects, err := r.Reconciler.Reconcile(service, part, records)
	if err != nil {
		r.Log.Warn("replicas not compared after a read", "service", info.Name, "partition", part, "err", err)
		return
	}
	r.repairs.compared.Add(1)
	for i := range replicas {
		replicas[i].Body = effects[i]
	}
	behind := slices.DeleteFunc(replicas, func(x cluster.Exchange) bool { return x.Body == nil })
	for range r.AskAll(r.stop, requestHeader(wire.OpEffect, 0, service, g, part), call, behind, time.Now().Add(r.Trips.Wait(repairTimeout, roundtrip.Request))) {
		r.repairs.brought.Add(1)
	}
}

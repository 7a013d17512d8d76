package routing

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/metadata/ring"
)

// readsPerRotation is how many consecutive reads prefer the same peers, so that a batch shares its writes.
const readsPerRotation = 64

// read is one attempt at a query by its coordinator. It asks as many readable
// slots as must answer, this node first, and one more for each that fails or is slow.
// A sloppy one asks fallbacks last, for what they hold for slots that are down.
type read struct {
	o         *operation
	slots     []ring.Replica
	me        int
	need      int
	needPR    int           // how many of them must be primaries
	fallbacks []ring.NodeID // the fallback asked for each slot, or ""; nil if there are none
	head      wire.Header   // header template for an OpRead; Slot is set per replica

	mu        sync.Mutex // held for arithmetic only, never across a call out
	body      []byte     // the encoded call
	own       own
	order     [ring.MaxReplicas]uint8 // slots to ask, in this order
	up        int                     // order[:up] are slots whose nodes are up; fallbacks follow
	n, next   int                     // the length of order, and the next entry to ask
	want      int                     // need, and one more for each hedge
	open      int                     // asked and not answered
	replies   [][]byte                // collected if need > 1; initially backed by room
	room      [2][]byte
	missing   uint8     // NotFound replies
	slotted   uint8     // OK and NotFound replies from primaries
	code      wire.Code // of the last replica that failed, or of one that is overloaded
	outdated  bool      // a replica knows another ring
	closed    bool
	mayBeSlow bool // it never changes, and stands here so that the small fields share a word
	held      int  // bytes charged to the budget for the local reply
	text      []byte
}

// read coordinates a query from slot me.
func (o *operation) read(me int) {
	q := &read{o: o, slots: o.slots, me: me, mayBeSlow: o.slowQuery}
	readable := q.choose()
	q.need = readQuorum(&o.info, &o.call, readable)
	q.needPR = cluster.PrimaryQuorum(o.call.Primary, readable)
	switch {
	case q.needPR > readable:
		o.finish(wire.QuorumNotMet, cluster.TooMany("pr", q.needPR, readable))
		return
	case q.need > readable:
		o.finish(wire.QuorumNotMet, cluster.TooMany("r", q.need, readable))
		return
	case q.need > 1 && !o.info.Resolves:
		o.finish(wire.BadRequest, message("service %s cannot make one answer of several: use r=1", o.info.Name))
		return
	case q.need > q.n, q.needPR > q.up:
		if !o.retryBriefly() {
			o.finish(wire.QuorumNotMet, q.notMet(q.n, q.up))
		}
		return
	}
	q.head = o.header(wire.OpRead, 0)
	if cluster.Rising(o.ring, o.info.Name) {
		q.confirmAndStart()
		return
	}
	q.start()
}

// start asks the first replicas.
func (q *read) start() {
	q.want = q.need
	q.replies = q.room[:0]
	q.askReplicas()
	if q.canHedge() && !q.o.r.Off.Has(fastpath.Hedges) {
		q.o.r.hedges.add(q)
	}
}

// choose fills order with this node and the other readable slots that are up,
// in round-robin order; avoided and far ones come last. It returns how many slots are readable, up or not.
func (q *read) choose() (readable int) {
	k := len(q.slots)
	q.order[0] = uint8(q.me)
	q.n = 1
	start := 0
	if k > 2 {
		start = int(q.o.r.rotation.Add(1) / readsPerRotation % uint32(k))
	}
	avoided := make([]uint8, 0, ring.MaxReplicas)
	for j := range k {
		i := (start + j) % k
		if q.slots[i].CatchingUp {
			continue
		}
		readable++
		switch node := q.slots[i].Node; {
		case i == q.me || !q.o.r.Up(node):
		case q.o.r.Avoided(node), q.o.r.hedges.tooFar(node):
			avoided = append(avoided, uint8(i))
		default:
			q.order[q.n] = uint8(i)
			q.n++
		}
	}
	q.n += copy(q.order[q.n:], avoided)
	q.up = q.n
	if q.o.call.Flags&wire.CallSloppy != 0 && q.up < readable {
		q.addFallbacks()
	}
	return readable
}

// addFallbacks appends the fallbacks of the slots that are down to the read order.
func (q *read) addFallbacks() {
	o := q.o
	for _, t := range o.ring.PreferencesOf(o.part, len(q.slots), o.r.Up).Targets {
		i := cluster.SlotIndex(q.slots, t.For)
		// A node may have gone down since the read was planned.
		if t.Fallback && !q.slots[i].CatchingUp && !slices.Contains(q.order[:q.n], uint8(i)) {
			if q.fallbacks == nil {
				q.fallbacks = make([]ring.NodeID, len(q.slots))
			}
			q.fallbacks[i] = t.Node
			q.order[q.n] = uint8(i)
			q.n++
		}
	}
}

// askReplicas asks more replicas until enough replies have arrived or are pending.
func (q *read) askReplicas() {
	for {
		q.mu.Lock()
		if q.closed || q.next == q.n || len(q.replies)+int(q.missing)+q.open >= q.want {
			q.mu.Unlock()
			return
		}
		i := int(q.order[q.next])
		q.next++
		q.open++
		q.mu.Unlock()
		q.ask(i)
	}
}

// confirmAndStart starts a read that was planned during a rise, or plans it again if that has ended.
func (q *read) confirmAndStart() {
	o := q.o
	started := o.r.goroutines.Go(func() {
		ctx, cancel := context.WithDeadline(o.r.stop, o.deadline)
		defer cancel()
		err := o.r.ConfirmRing(ctx, q.slots, readQuorum(&o.info, &o.call, len(q.slots)))
		switch {
		case o.r.Rings.Ring().Gen(o.part) != o.ring.Gen(o.part):
			o.retry()
		case err == nil:
			q.start()
		case !time.Now().Before(o.deadline) || !o.retryBriefly():
			o.finish(wire.QuorumNotMet, []byte(cluster.AsError(err).Message))
		}
	})
	if !started {
		o.giveUp()
	}
}

// isFallback reports whether a fallback is asked for slot i.
func (q *read) isFallback(i int) bool { return q.fallbacks != nil && q.fallbacks[i] != "" }

// ask sends the query to slot i, or to its fallback.
func (q *read) ask(i int) {
	if i == q.me {
		q.askHere()
		return
	}
	node := q.slots[i].Node
	h := q.head
	call := q.o.call
	h.Slot = uint8(i)
	if q.isFallback(i) {
		h.Flags = wire.FlagFallback
		call.For = string(node)
		node = q.fallbacks[i]
	}
	done := func(f wire.Frame, err error) {
		code, epoch, body := cluster.Outcome(f, err)
		q.answered(i, node, code, epoch, body)
	}
	if q.isFallback(i) {
		q.o.ask(node, h, wire.AppendCall(nil, &call), q.o.deadline, done)
		return
	}
	body, own := q.encoded()
	if own.reply != nil && digestSize+len(body) <= wire.MaxBody && q.o.r.Digests(node) {
		h.Flags = wire.FlagDigest
		body = slices.Concat(own.digest, body)
		done = own.expand(done)
	}
	q.o.ask(node, h, body, q.o.deadline, done)
}

// encoded returns the call to send to peers, and this node's reply if that has a digest. It reuses the received bytes
// if there are any: defaults filled in since then concern only the coordinator.
func (q *read) encoded() ([]byte, own) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.o.received != nil && q.o.call.For == "" {
		q.body = q.o.received
	} else if q.body == nil {
		q.body = wire.AppendCall(nil, &q.o.call)
	}
	return q.body, q.own
}

// askHere asks this node's own vnode, which may answer at once.
func (q *read) askHere() {
	req := wire.Request{
		Op: wire.OpRead, Service: q.head.Service, Partition: q.head.Partition, Gen: q.head.Gen, Epoch: q.head.Epoch,
		Flags: q.o.flags & wire.FlagHeld, Call: q.o.call,
	}
	if q.o.work.Span == nil {
		if code, reply, ok := q.o.r.Local.ReadNow(req); ok {
			q.Reply(code, req.Epoch, reply)
			return
		}
	}
	later := req
	later.Deadline = q.o.deadline
	later.Replier = q
	q.o.dispatch(&later)
}

// Reply handles the local vnode's reply.
func (q *read) Reply(code wire.Code, epoch uint64, body []byte) {
	if code == wire.OK && q.need > 1 && len(body) >= digestFrom && !q.keep(body) {
		q.o.finish(wire.Overload, []byte(memory.Refusal().Message))
		return
	}
	q.answered(q.me, q.o.r.Self, code, epoch, body)
}

// keep digests this node's reply, and charges a long one while it waits for those of other replicas. If there is no
// room it closes the attempt, and returns false.
func (q *read) keep(reply []byte) bool {
	var kept own
	if !q.o.r.Off.Has(fastpath.Digests) {
		kept = own{reply, appendDigest(nil, reply)}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.own = kept
	if q.closed || len(reply) <= wire.LongBody {
		return true
	}
	if !q.o.budget.Take(len(reply)) {
		q.closed = true
		return false
	}
	q.held = len(reply)
	return true
}

// Replicas usually agree. A coordinator that has one long reply sends its digest with the next read, and a
// replica with the same reply only confirms it.
//
//	body of an OpRead with FlagDigest: xxHash64 u64 | length u32 | call
//	answer, if it is OK: empty if the digest matches; else 1 u8 | reply
const (
	digestFrom = 1 << 10 // the shortest reply, in bytes, that is worth hashing at both ends
	digestSize = 12
	digestElse = 1
)

func appendDigest(dst, reply []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, xxhash.Sum64(reply))
	return binary.BigEndian.AppendUint32(dst, uint32(len(reply)))
}

// own is this node's long reply to a read, and its digest. The digest is computed before the
// reply is passed to code that may change it.
type own struct {
	reply  []byte
	digest []byte
}

// expand returns the receiver of the answer to o's digest. It passes the full reply to done.
func (o own) expand(done func(wire.Frame, error)) func(wire.Frame, error) {
	return func(f wire.Frame, err error) {
		switch {
		case err != nil || f.Code != wire.OK:
		case len(f.Body) == 0:
			f.Body = o.reply
		case f.Body[0] == digestElse:
			f.Body = f.Body[1:]
		default:
			f.Code = wire.Internal
			f.Body = message("the answer to a digest has the unknown form %d", f.Body[0])
		}
		done(f, err)
	}
}

// comparer replies to a digest read.
type comparer struct {
	to     wire.Replier
	digest [digestSize]byte
}

// stripDigest strips the digest from body, and returns the receiver for the reply.
func stripDigest(to wire.Replier, body []byte) (wire.Replier, []byte, error) {
	if len(body) < digestSize {
		return to, nil, wire.ErrBody
	}
	return &comparer{to, [digestSize]byte(body)}, body[digestSize:], nil
}

// Reply implements wire.Replier.
func (c *comparer) Reply(code wire.Code, epoch uint64, body []byte) {
	if code == wire.OK {
		if string(appendDigest(nil, body)) == string(c.digest[:]) {
			body = nil
		} else {
			body = append([]byte{digestElse}, body...)
		}
	}
	c.to.Reply(code, epoch, body)
}

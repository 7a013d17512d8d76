package routing

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	maxSuperseded   = 20                    // reruns of a blind command after a replica reports a newer stamp
	immediateReruns = 3                     // how many of those reruns skip the backoff
	distantAfter    = 50 * time.Millisecond // a replica that takes this long to answer counts as distant
	maxRedirects    = 4                     // times that one slot's effect is sent again because the slot moved

	// countFor is how long a failed write waits for outstanding replies, so that its error can say how many
	// replicas have it.
	countFor = 20 * time.Millisecond
)

// slotState is the progress of replicating a write's effect to one slot.
//
//	pending → acked
//	   └────→ failed → hinting → hinted
//
// A slot whose node comes back while the caller waits is pending once more.
type slotState uint8

const (
	pending slotState = iota
	acked
	failed  // for good, without a hint
	hinting // the effect is being stored as a hint
	hinted
)

// writePhase says whether an attempt still decides its operation. It changes once.
type writePhase uint8

const (
	writeOpen      writePhase = iota
	writeClosed               // the operation has ended, or continues without this attempt
	writeAbandoned            // given up, usually for another attempt: store no hints
)

// resendPhase is the progress of a write's one wait for unreachable nodes to return. See write.await.
type resendPhase uint8

const (
	resendNotBegun resendPhase = iota
	resending
	resendOver // it has ended, or could not have completed the quorum
)

// write is a coordinator's attempt at a command. The local vnode runs it, the other slots merge
// its effect, and fallbacks store hints for slots that miss it. It lives until every slot has an
// outcome, which may be after the caller was answered.
type write struct {
	o      *operation
	r      *Router
	ring   *ring.Ring
	k, me  int // the number of slots, and the one that runs the command; -1 if it has run before
	need   int // W: acknowledgements required; fallbacks count if sloppy
	needPW int // PW: acknowledgements required from primaries
	part   ring.Partition
	sloppy bool
	fresh  wire.Header // header template for the effect; Slot is set per replica
	until  time.Time
	req    wire.Request // the request to the local vnode, which owns it until it replies

	readable int // while the replica count changes, how many slots serve reads; else 0. See cluster.Rising

	mu          sync.Mutex // held for arithmetic only
	effect      []byte     // nil until the command has run; immutable then
	reply       []byte
	written     wire.Written                  // set by the vnode, to retract the write; may be nil
	nodes       [ring.MaxReplicas]ring.NodeID // the node of each slot; updated if the slot moves
	state       [ring.MaxReplicas]slotState
	hintNode    [ring.MaxReplicas]ring.NodeID // the fallback for each slot, all distinct; empty for none or this node
	redirects   [ring.MaxReplicas]uint8
	clockAhead  bool                   // a replica's clock and this node's are too far apart
	full        []byte                 // the message of a replica whose disk or queue is full
	unreachable [ring.MaxReplicas]bool // slots whose nodes could not be reached, see await
	resend      resendPhase
	counting    *time.Timer
	counted     bool // countFor has passed
	phase       writePhase
}

// write coordinates a command from slot me.
func (o *operation) write(me int) {
	w := o.newWrite(me)
	if w == nil {
		return
	}
	w.req = wire.Request{
		Op: wire.OpCommand, Service: o.service, Partition: uint16(o.part), Gen: w.fresh.Gen, Epoch: w.fresh.Epoch,
		Flags: o.flags & wire.FlagHeld, Call: o.call, Deadline: o.deadline, Caller: o, Above: o.above, Replier: w,
		Hasty: o.tries == 0 && w.k > 1 && o.candidate() >= 0, // first round only: later, the other nodes were not ready either
	}
	if o.blind && w.isolated() {
		w.awaitOthersOrRefuse()
		return
	}
	if w.lacksClocks() {
		if started := w.r.goroutines.Go(w.awaitClocks); !started {
			o.giveUp()
		}
		return
	}
	if w.k > 1 {
		w.req.Spreader = w
	}
	o.dispatch(&w.req)
}

// newWrite returns an attempt under o's ring. If its quorum cannot be met, it ends o and returns nil.
func (o *operation) newWrite(me int) *write {
	k := len(o.slots)
	w := &write{
		o: o, r: o.r, ring: o.ring, k: k, me: me, part: o.part, until: o.deadline,
		need: cluster.Quorum(o.call.Quorum, k), needPW: cluster.PrimaryQuorum(o.call.Primary, k),
		sloppy: o.call.Flags&wire.CallSloppy != 0,
	}
	if count := o.ring.Policy.Services[o.info.Name]; count.Changing() {
		w.readable = min(count.Readable(), k)
	}
	switch {
	case w.needPW > k:
		o.refuseQuorum("pw", w.needPW, k)
		return nil
	case w.need > k:
		o.refuseQuorum("w", w.need, k)
		return nil
	}
	for i := range k {
		w.nodes[i] = o.slots[i].Node
	}
	w.fresh = o.header(wire.OpEffect, wire.FlagFresh)
	if o.call.Flags&wire.CallRestore != 0 {
		w.fresh.Flags = 0 // replicas merge these records, so a newer stamp does not supersede them
	}
	return w
}

// Spread sends the effect to the other slots.
func (w *write) Spread(effect, reply []byte) {
	w.mu.Lock()
	w.effect = effect
	w.reply = reply
	if w.req.Ahead {
		w.fresh.Flags |= wire.FlagAhead
	}
	if w.req.Reserve {
		w.fresh.Flags |= wire.FlagReserve
	}
	w.written = w.req.Written
	nodes := w.nodes
	w.mu.Unlock()
	for i := range w.k {
		switch node := nodes[i]; {
		case i == w.me:
		case !w.r.Reachable(node):
			w.missed(i, true)
		case len(effect) > maxBatchable && w.spares(node, nodes[:w.k]):
			w.missed(i, true) // it is sent after all if another node fails
		default:
			w.send(i, node, w.fresh, w.until)
		}
	}
}

// send sends the effect to slot i.
func (w *write) send(i int, node ring.NodeID, h wire.Header, until time.Time) {
	h.Slot = uint8(i)
	if node == w.r.Self { // see replicateToNewSlots
		w.r.Ask(node, h, &wire.Call{}, w.effect, until, func(code wire.Code, _ uint64, _ []byte) {
			if code == wire.OK {
				w.mark(i, acked)
			} else {
				w.mark(i, failed)
			}
		})
		return
	}
	storing := w.r.Trips.Disk(node).Begin(len(w.effect))
	w.o.ask(node, h, w.effect, until, func(f wire.Frame, err error) {
		code, epoch, body := cluster.Outcome(f, err)
		storing.End(code == wire.OK)
		w.replicated(i, node, code, epoch, body)
	})
}

// Reply handles the local vnode's reply.
func (w *write) Reply(code wire.Code, epoch uint64, body []byte) {
	w.mu.Lock()
	ran := w.effect != nil
	closed := w.phase != writeOpen
	if !closed && (code != wire.OK || !ran) {
		w.phase = writeClosed
	}
	w.mu.Unlock()
	switch {
	case closed:
	case code == wire.OK && ran:
		w.mark(w.me, acked)
	case code == wire.OK: // nothing to replicate, or nobody to replicate it to
		w.o.finish(wire.OK, body)
	case ran:
		w.o.answered(w.r.Self, wire.Maybe, epoch, body)
	case w.req.KeyOverloaded && w.o.blind:
		// No other node is asked to coordinate. They would supersede each other's writes of the key, and together finish
		// fewer than one does.
		w.o.tried = math.MaxUint8
		w.o.deferred = false
		w.o.answered(w.r.Self, code, epoch, body)
	default:
		w.o.deferred = w.req.Hasty && code == wire.NotReadable
		w.o.answered(w.r.Self, code, epoch, body)
	}
}

// replicated handles slot i's reply to the effect.
func (w *write) replicated(i int, node ring.NodeID, code wire.Code, epoch uint64, body []byte) {
	switch code {
	case wire.OK:
		w.mark(i, acked)
	case wire.Superseded:
		w.superseded(i, body)
	case wire.Moved, wire.Stale, wire.Behind:
		w.moved(i, node, code, ring.Epoch(epoch))
	case wire.Busy:
		if !w.r.goroutines.Go(func() { w.outlastBallot(i, node) }) {
			w.missed(i, false)
		}
	case wire.ClockAhead:
		w.mu.Lock()
		w.clockAhead = true
		w.mu.Unlock()
		w.mark(i, failed)
	case wire.DiskFull, wire.Overload:
		w.mu.Lock()
		w.full = fmt.Appendf(nil, "; node %s: %s", node, body)
		w.mu.Unlock()
		w.missed(i, false)
	default:
		w.missed(i, code == wire.Unavailable || code == wire.Maybe || code == wire.ShuttingDown)
	}
}

// outlastBallot sends slot i's effect again if its node is in a ballot that this node has seen end.
// The other node will soon learn of the end too.
func (w *write) outlastBallot(i int, node ring.NodeID) {
	const every = 10 * time.Millisecond
	if w.r.Rings.Ring().Try() != 0 || time.Until(w.until) < 2*every || !system.Sleep(w.r.stop, every) {
		w.missed(i, false)
		return
	}
	w.send(i, node, w.fresh, w.until)
}

// superseded handles a newer stamp at slot i. A blind command runs again above that stamp, here or, if i
// is distant, on its node. Any other command fails. If the caller was already answered, the newer record
// stays.
func (w *write) superseded(i int, body []byte) {
	stamp, err := wire.ParseStamp(body)
	switch {
	case err != nil:
		w.mark(i, failed)
	case !w.o.blind && w.abandon(false):
		w.o.finish(wire.QuorumNotMet, []byte("a replica holds a newer version, which this command has not seen: read it, and decide anew"))
	case w.o.blind && w.abandon(true):
		w.r.Local.Observe(stamp)
		w.o.above = max(w.o.above, stamp.Time) // even if Observe rejected it as too far ahead
		switch {
		case w.o.nearer(i):
			w.o.nearby = true
			w.o.deferred = true
			w.o.pass(i)
		case w.o.superseded > immediateReruns:
			w.o.retry() // the key is contended: back off
		default:
			w.o.plan()
		}
	default: // the caller has been answered
		w.mark(i, failed)
	}
}

// abandon closes this attempt, so that another may follow. It returns false if the attempt is
// already closed, or the operation was superseded too often.
func (w *write) abandon(superseded bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.phase != writeOpen || superseded && w.o.superseded == maxSuperseded {
		return false
	}
	w.phase = writeAbandoned
	w.o.ran = true
	if superseded {
		w.o.superseded++
	}
	return true
}

// slotOf is the slot of node, -1 if it has none. It is called with mu held.
func (w *write) slotOf(node ring.NodeID) int { return slices.Index(w.nodes[:w.k], node) }

// nearer reports whether a blind command that slot i superseded should be forwarded there, because the
// round trip is so slow that a retry from here would probably be superseded again.
func (o *operation) nearer(i int) bool {
	x := o.slots[i]
	return !o.nearby && time.Since(o.began)-o.planned >= distantAfter && !o.noHop() && !o.Forsaken() && !x.CatchingUp && o.r.Up(x.Node) && !o.r.Avoided(x.Node)
}

// moved handles a replica whose ring differs from the one the write was planned with. Stale
// means that this quorum may not overlap those of newer rings, so a blind command is replanned.
// Otherwise the effect is redirected to the slot's current node.
func (w *write) moved(i int, node ring.NodeID, code wire.Code, epoch ring.Epoch) {
	if (code == wire.Stale || code == wire.Moved && w.readable > 0) && w.o.blind && w.abandon(false) {
		w.o.lastCode, w.o.lastText = code, nil
		w.o.noteEpoch(epoch, node)
		w.o.retry()
		return
	}
	if !w.r.goroutines.Go(func() { w.redirect(i, node, epoch) }) {
		w.mark(i, failed)
	}
}

// redirect sends slot i's effect to the node that has the slot now. A replica set that was
// rebuilt meanwhile does not count: its quorums may not overlap this write's.
func (w *write) redirect(i int, node ring.NodeID, epoch ring.Epoch) {
	until := w.hintDeadline()
	w.r.CatchUp(w.r.stop, epoch, node, until)
	if g := w.r.Rings.Ring(); g.Epoch == w.ring.Epoch || w.redirects[i] > 0 {
		w.r.backOff(int(w.redirects[i]), until)
	}
	w.redirects[i]++
	g := w.r.Rings.Ring()
	now := g.Assignments[w.part]
	switch {
	case uint64(now.Rebuilt) > w.fresh.Gen || i >= len(now.Replicas) || !w.follow(i, now.Replicas[i].Node):
		w.mark(i, failed)
		return
	case w.redirects[i] > maxRedirects:
		w.missed(i, true) // the node has just started, and does not know the ring yet
		return
	}
	h := w.fresh
	h.Gen = uint64(now.Gen)
	h.Epoch = uint64(g.Epoch)
	w.send(i, now.Replicas[i].Node, h, until)
}

// follow records that slot i has moved to node. It returns false if node already has another
// slot of this write, and so the effect.
func (w *write) follow(i int, node ring.NodeID) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if j := w.slotOf(node); j >= 0 && j != i {
		return false
	}
	w.nodes[i] = node
	return true
}

// recounted returns the ring in force, if it has given the partition more or fewer slots than the write was
// planned for, or only a new gen. It returns nil if nodes were replaced, or the slots now take writes only from a
// leader.
func (w *write) recounted() *ring.Ring {
	g := w.r.Rings.Ring()
	if g.Gen(w.part) == w.ring.Gen(w.part) || g.Q() != w.ring.Q() || w.clockAhead || !time.Now().Before(w.until) {
		return nil
	}
	info, _ := w.r.Local.Service(w.o.service)
	before := w.o.slots
	now := g.Slots(info.Name, w.part, info.N)
	lacks := func(slots, some []ring.Replica) bool {
		return slices.ContainsFunc(some, func(s ring.Replica) bool { return cluster.SlotIndex(slots, s.Node) < 0 })
	}
	if lacks(before, now) && lacks(now, before) || info.IsExact(w.o.call.Bucket) {
		return nil
	}
	return g
}

// replicateToNewSlots goes on with a write that has missed its quorum. Its effect goes to the slots of g, the result of
// recounted, which count from zero. The command does not run again.
func (w *write) replicateToNewSlots(g *ring.Ring) {
	o := w.o
	o.info, _ = w.r.Local.Service(o.service)
	o.ring = g
	o.slots = g.Slots(o.info.Name, o.part, o.info.N)
	o.ran = true
	if next := o.newWrite(-1); next != nil {
		next.req.Ahead = w.req.Ahead
		next.req.Reserve = w.req.Reserve
		next.Spread(w.effect, w.reply)
	}
}

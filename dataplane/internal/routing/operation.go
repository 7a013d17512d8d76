package routing

import (
	"bytes"
	"cmp"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/cluster"
	"github.com/ringcore/ringcore/dataplane/internal/meter"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/services/slowcall"
	"github.com/ringcore/ringcore/internal/tracing"
	"github.com/ringcore/ringcore/internal/waiting"
	"github.com/ringcore/ringcore/metadata/ring"
)

// operation is one command or query in flight.
//
//	plan ─this node coordinates→ write or read ─→ finish
//	  │  └another node does→ forward ─next candidate→ … ─→ finish
//	  └──←─ retry: fetch the ring, wait a little ←── any of them
//
// It needs no lock: one attempt runs at a time, and only the goroutine that completes it continues the
// operation.
type operation struct {
	// A node allocates one for each call, so the small fields of each group stand together.
	r          *Router
	op         wire.Op // OpCommand or OpQuery
	flags      wire.Flags
	blind      bool // a command that may run twice under its id
	delayed    bool // origin says that its caller may have given up meanwhile
	service    uint32
	part       ring.Partition
	slowQuery  bool  // a query whose handler may be slow
	pinned     bool  // see package pinned
	partitions int32 // of the ring that part is of
	info       wire.ServiceInfo
	call       wire.Call
	deadline   time.Time
	ticket     waiting.Ticket // as it has arrived; its requests point to it, so it never changes
	to         wire.Replier
	origin     Origin         // nil if the caller is in this process
	transit    time.Duration  // how long it was on its way, as origin tells
	received   []byte         // the call as it came over the network; else nil
	budget     *memory.Budget // of the listener that the caller came through; nil for none
	began      time.Time
	from       ring.NodeID // the forwarding node; empty for a client's request
	epoch      ring.Epoch  // of the sender's ring
	gen        ring.Gen    // of the partition in that ring
	work       tracing.Work

	// The present round: one ring, each of its nodes tried at most once.
	planned       time.Duration // since began
	ring          *ring.Ring
	slots         []ring.Replica
	exact         bool      // the leader serves it; see exact.go
	once          bool      // it is for an exact bucket's only replica, which has no log by which to recognize a retry
	tried         uint8     // bit i: the node in slot i
	askedFallback bool      // the fallback was asked
	tryTimedOut   bool      // a coordinator has used up the part of the time that it was given
	lastCode      wire.Code // why the last attempt failed, for the caller
	lastText      []byte
	encoded       []byte

	// Over all rounds.
	ran        bool        // some try may have run
	ownerUp    bool        // a fallback reaches the owner: ask it although it seems down
	nearby     bool        // already forwarded to a nearer node
	deferred   bool        // this node deferred to other coordinators, and takes over if they fail
	heldUp     bool        // waitedFor is final
	late       atomic.Bool // a live node timed out in this round
	superseded int32       // times that a replica had a newer stamp
	maybes     int32       // replies to an exact operation that left its outcome open
	above      uint64      // the newest time among the newer stamps
	tries      int
	graceEnds  *time.Time // retry until then if no node is reachable; nil until that first happens
	newest     ring.Epoch // the newest epoch heard of, and from whom
	newestFrom ring.NodeID
	waitedFor  ring.NodeID // see heard
}

// ticketFor returns the operation's ticket for a try. retry says that an earlier one may have run.
func (o *operation) ticketFor(retry bool) *waiting.Ticket {
	retry = retry && o.op == wire.OpCommand
	if retry == o.ticket.Retry {
		return &o.ticket
	}
	t := o.ticket
	t.Retry = retry
	return &t
}

// heard notes that the operation goes on with node's reply. The list of slow requests names the node whose reply
// made the operation slow, or else the last one.
func (o *operation) heard(node ring.NodeID, code wire.Code) {
	if !o.heldUp {
		o.waitedFor = node
		o.heldUp = judge(code) != final && time.Since(o.began) >= meter.SlowRequest
	}
}

// finish answers the caller and ends the operation.
func (o *operation) finish(code wire.Code, body []byte) {
	if o.leavesOpen(code) && o.isForwarded() && o.ranUnknownToCaller() { // the sender would believe that nothing has run
		code, body = wire.Maybe, mayHaveRun(code, body)
	}
	o.r.load.give(&o.call, o.slowQuery)
	if code == wire.Deadline && o.op == wire.OpQuery && o.from == "" && o.mayBeSlow() {
		body = message("%s; %s", body, slowcall.QueryAdvice)
	}
	if o.from == "" && o.info.N > 0 && !o.batch() { // from outside, and of a service of this node
		o.r.Meter.Record(o.service, o.info.Name, o.op, &o.call, code, body, time.Since(o.began), meter.Wait{Transit: o.transit, For: o.waitedFor})
	}
	o.reply(code, body)
}

// ranUnknownToCaller reports whether the command may have run since it arrived here, and had not arrived as a retry.
func (o *operation) ranUnknownToCaller() bool { return o.ran && o.call.Age == 0 }

func (o *operation) isForwarded() bool { return o.from != "" || o.noHop() }

// refuseQuorum ends an operation that asks for more replicas than the partition has. Callers take the text of TooMany to mean
// that nothing has run.
func (o *operation) refuseQuorum(name string, need, slots int) {
	if o.op == wire.OpCommand && o.ranUnknownToCaller() {
		o.finish(wire.Maybe, message("the command may have run, and its partition now has too few replicas for %s=%d", name, need))
		return
	}
	o.finish(wire.QuorumNotMet, cluster.TooMany(name, need, slots))
}

// reply answers the caller, also of an operation that was not admitted.
func (o *operation) reply(code wire.Code, body []byte) {
	if o.work.Span != nil {
		tracing.End(o.work.Span, code, body)
	}
	o.to.Reply(code, o.r.Epoch(), body)
}

// batch reports whether the operation carries a writeBatch, whose commands are counted one by one.
func (o *operation) batch() bool { return o.call.Flags&wire.CallBatch != 0 }

// noHop reports whether the operation must not be forwarded: its sender does the routing.
func (o *operation) noHop() bool { return o.flags&wire.FlagNoHop != 0 }

// repeatable reports whether the operation may run twice, or at a fallback.
func (o *operation) repeatable() bool { return o.blind && !o.once || o.op == wire.OpQuery }

// header returns the header of a request of this round.
func (o *operation) header(op wire.Op, flags wire.Flags) wire.Header {
	return requestHeader(op, flags, o.service, o.ring, o.part)
}

func requestHeader(op wire.Op, flags wire.Flags, service uint32, g *ring.Ring, p ring.Partition) wire.Header {
	return wire.Header{Kind: wire.KindRequest, Op: op, Flags: flags, Service: service, Partition: uint16(p), Gen: uint64(g.Gen(p)), Epoch: uint64(g.Epoch)}
}

// plan begins a round with the newest ring.
func (o *operation) plan() { o.planAt(time.Now()) }

// planAt is plan for a caller that has just read the clock.
func (o *operation) planAt(now time.Time) {
	o.planned = now.Sub(o.began)
	if !now.Before(o.deadline) {
		o.expire()
		return
	}
	if o.Forsaken() {
		o.endAbandoned()
		return
	}
	o.ring = o.r.Rings.Ring()
	if verdict := o.admit(); !verdict.Runs() {
		o.parkOrRefuse(verdict)
		return
	}
	if o.ring.Q() != int(o.partitions) {
		if code := o.relocate(); code != wire.OK {
			o.finish(code, resized())
			return
		}
	}
	if o.tries > 0 || o.ring.Policy.Changed != 0 {
		o.info, _ = o.r.Local.Service(o.service) // its replicas may have changed
	}
	o.exact = o.info.IsExact(o.call.Bucket) && !o.call.Imports()
	if o.exact {
		o.slots = o.ring.Replicas(o.part, o.info.N)
	} else {
		o.slots = o.ring.Slots(o.info.Name, o.part, o.info.N)
	}
	o.once = o.info.N == 1 && o.call.Flags&wire.CallRestore == 0 && o.info.Exact != nil && o.info.Exact(o.call.Bucket)
	o.tried = 0
	o.askedFallback = false
	o.late.Store(false)
	if why, unserved := o.r.Missing(o.service, o.part); unserved {
		o.lastCode, o.lastText = wire.Unavailable, []byte(why)
		if !o.retryBriefly() { // a node may just have started with the service
			o.expire()
		}
		return
	}
	if o.flags&wire.FlagFallback != 0 {
		o.serveAsFallback()
		return
	}
	me := cluster.SlotIndex(o.slots, o.r.Self)
	switch {
	case o.exact:
		o.planExact(me)
	case o.mayNeedLeader():
		o.decline(me)
	case o.ran && !o.repeatable(), o.mayBeOvertaken():
		o.finish(wire.Maybe, message("the command may have run, and only a leader could tell"))
	case o.batch():
		o.finish(wire.Refused, message("only exact buckets take batches"))
	case me >= 0 && !o.slots[me].CatchingUp && !o.handsOver():
		o.tried = 1 << me
		if o.op == wire.OpQuery {
			o.read(me)
		} else {
			o.write(me)
		}
	case o.noHop():
		o.decline(me)
	default:
		o.forward()
	}
}

// mayNeedLeader reports whether the bucket may have turned exact without this node knowing. The sender then counts on a
// log to order the command and to recognize its retry, so the command must not run without one.
func (o *operation) mayNeedLeader() bool {
	senderIsAhead := o.epoch > o.ring.Epoch && o.gen > o.ring.Gen(o.part)
	return senderIsAhead && o.op == wire.OpCommand && !o.blind && o.info.Exact != nil && o.info.N > 1
}

// mayBeOvertaken reports whether this command has stalled while its partition may have lost its log. Its sender may have
// retried it meanwhile, and only that log could tell.
func (o *operation) mayBeOvertaken() bool {
	rebuiltSince := o.gen != 0 && o.gen < o.ring.Assignments[o.part].Rebuilt
	return rebuiltSince && !o.repeatable() && o.info.Exact != nil && o.stalled()
}

// handsOver reports whether this avoided node should forward the operation. It does so once; if no other
// node takes it, this one coordinates.
func (o *operation) handsOver() bool {
	if o.tries > 0 || o.noHop() || !o.r.Avoided(o.r.Self) {
		return false
	}
	i := o.candidate()
	return i >= 0 && !o.r.Avoided(o.slots[i].Node)
}

// decline rejects an operation that this node can neither coordinate nor forward, after checking the sender's
// ring.
func (o *operation) decline(me int) {
	switch {
	case o.epoch > o.ring.Epoch && o.tries == 0:
		o.noteEpoch(o.epoch, o.from)
		o.retry()
	case o.epoch > o.ring.Epoch:
		o.finish(wire.Behind, message("this node could not fetch the ring of epoch %d", o.epoch))
	case me >= 0:
		o.finish(wire.NotReadable, message("the slot is catching up"))
	default:
		o.finish(wire.Moved, message("this node has no slot of partition %d", o.part))
	}
}

// retryBriefly retries briefly before reporting that no node is reachable, since a node may have joined or
// returned unnoticed.
func (o *operation) retryBriefly() bool {
	now := time.Now()
	if o.graceEnds == nil {
		o.graceEnds = new(now.Add(min(o.r.GraceTime(), time.Until(o.deadline)/2)))
	}
	if !now.Before(*o.graceEnds) {
		return false
	}
	o.retry()
	return true
}

// noteEpoch records that node has the ring of epoch.
func (o *operation) noteEpoch(epoch ring.Epoch, node ring.NodeID) {
	if epoch > o.newest && node != o.r.Self {
		o.newest, o.newestFrom = epoch, node
	}
}

// expire tells the caller that no node answered: at the deadline, or before it
// when there is no node left to ask.
func (o *operation) expire() {
	text := o.lastText
	if len(text) == 0 {
		text = message("no replica of partition %d could be reached", o.part)
	}
	if why, _ := o.r.Missing(o.service, o.part); !bytes.Contains(text, []byte(why)) {
		text = message("%s; %s", text, why)
	}
	switch {
	case o.lastCode == wire.QuorumNotMet:
		o.finish(o.lastCode, text)
	case o.lastCode == wire.ClockAhead && o.ran:
		o.finish(wire.QuorumNotMet, adviseOnClocks(text))
	case o.ran && o.op == wire.OpCommand:
		o.finish(wire.Maybe, text)
	case o.lastCode == wire.Deadline, o.full():
		o.finish(o.lastCode, text)
	case o.lastCode == wire.Maybe && !time.Now().Before(o.deadline): // a query
		o.finish(wire.Deadline, text)
	case o.lastCode == wire.OK && !time.Now().Before(o.deadline):
		o.finish(wire.Deadline, message("the deadline passed before a replica was asked"))
	default:
		o.finish(wire.Unavailable, text)
	}
}

// retry starts another round, after fetching any newer ring. Without one, it backs off first.
func (o *operation) retry() {
	last := o.ring.Epoch
	started := o.r.goroutines.Go(func() {
		o.r.CatchUp(o.r.stop, o.newest, o.newestFrom, o.deadline)
		if (o.r.Rings.Ring().Epoch == last || o.tries > 2) && !o.r.backOff(o.tries, o.deadline) {
			o.giveUp()
			return
		}
		o.tries++
		o.plan()
	})
	if !started {
		o.giveUp()
	}
}

// giveUp ends the operation because the router is closing.
func (o *operation) giveUp() {
	if o.ran && o.op == wire.OpCommand {
		o.finish(wire.Maybe, message("the node shuts down"))
		return
	}
	o.finish(wire.ShuttingDown, message("the node shuts down"))
}

// Forsaken reports whether a blind command is abandoned and must not be run or retried: its caller is
// gone, this node is stopping, or the process or link stalled long enough for the caller to give up. The
// caller then retries elsewhere, and a late run here would overwrite newer writes with a fresh stamp. A
// pinned command is abandoned when its tenure ends. It is safe for concurrent use.
func (o *operation) Forsaken() bool {
	return o.blind && (o.r.last.Load() || o.stalled() || o.nearlyLate()) || o.outlivesTenure()
}

// nearlyLate reports whether a remote caller's own deadline may have passed.
func (o *operation) nearlyLate() bool { return o.origin != nil && time.Until(o.usableUntil()) < 0 }

// usableUntil returns until when the operation may run. For a remote caller's blind command that is before its deadline,
// which is later here than at the caller: by rounding and by the shortest time in transit, neither of which is known. So
// the last sixteenth of the timeout goes unused.
func (o *operation) usableUntil() time.Time {
	if o.origin == nil || !o.blind {
		return o.deadline
	}
	return o.deadline.Add(-o.deadline.Sub(o.began) / 16)
}

// stalled reports whether a remote caller may have given up on this node and retried elsewhere.
func (o *operation) stalled() bool {
	return o.origin != nil && (o.delayed || o.origin.Gone(o.began))
}

// endAbandoned ends an operation that its caller has abandoned.
func (o *operation) endAbandoned() {
	switch {
	case o.pinned:
		o.endPinned()
	case o.r.last.Load():
		o.giveUp()
	case !o.stalled():
		o.lastCode = cmp.Or(o.lastCode, wire.Deadline)
		o.expire()
	case o.ran:
		o.finish(wire.Maybe, message("command not retried: its caller was gone, or the node or its connection was paused"))
	default:
		o.finish(wire.Deadline, message("command dropped: its caller was gone, or the node or its connection was paused"))
	}
}

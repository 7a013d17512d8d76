package slot

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/schema"
	"github.com/ringcore/ringcore/internal/waiting"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/messages"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/operator"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Paused reports whether an operator has paused the deferred calls of the vnode's service.
func (v *Vnode) Paused() bool { return v.env.Config.Paused(v.ID.Service) }

// FirstCall is calls.First in the slot's own records.
func (v *Vnode) FirstCall(l hidden.Lane, from uint64) (uint64, error) {
	return calls.First(v.Store.AscendFew, l, from)
}

// ownCommand is the Caller of a request that this node has made for its deferred calls.
type ownCommand func(calls.Store, calls.Leader) error

func (ownCommand) Forsaken() bool { return false }

// ownRequest is such a request with all that it needs, in one allocation. It is its own Replier.
type ownRequest struct {
	request  wire.Request
	ticket   waiting.Ticket
	answered chan struct{} // gets a value when err is set
	err      error
}

func (o *ownRequest) Reply(code wire.Code, _ uint64, body []byte) {
	if code != wire.OK {
		o.err = &wire.Error{Code: code, Message: string(body)}
	}
	o.answered <- struct{}{}
}

// ownTimeout limits a command of the node's own.
const ownTimeout = 5 * time.Second

// RunOwn runs fn as a command, if this replica leads or is the only one, and returns when that is committed. With
// elect it has a leader elected unless it knows one that works. After an error fn may still be running.
func (v *Vnode) RunOwn(ctx context.Context, elect bool, fn func(calls.Store, calls.Leader) error) error {
	g := v.Gate()
	now := time.Now()
	o := &ownRequest{answered: make(chan struct{}, 1)}
	o.request = wire.Request{
		Op: wire.OpCommand, Service: v.ID.Service, Partition: uint16(v.ID.Partition), Gen: g.Gen, Epoch: v.env.Epoch(),
		Exact: v.exact(g, ""), Hasty: !elect, Deadline: now.Add(ownTimeout), Caller: ownCommand(fn), Replier: o,
	}
	o.ticket = v.ticketOf(&o.request, now)
	o.request.SetTicket(&o.ticket)
	v.table.Dispatch(&o.request)
	select {
	case <-o.answered:
		return o.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// forCalls reports whether r is a command of the toolkit for deferred calls.
func forCalls(r *wire.Request) bool {
	_, own := r.Caller.(ownCommand)
	return own || r.Call.Flags&wire.CallDeliver != 0
}

// runForCalls runs such a command.
func (x *running) runForCalls() (err error) {
	if !x.v.Service.Plain {
		return wire.Errorf(wire.Refused, "service %s is not exact", x.v.Service.Name)
	}
	if x.v.env.Config.HoldCalls {
		return x.runHeld()
	}
	store := x.calls()
	r := nesteds.Get().(*nested)
	r.x = x
	defer r.release()
	if own, ok := x.r.Caller.(ownCommand); ok {
		if x.tx.Capability(wire.RestoreCapability) > 0 { // an older leader would run a named task under another ID
			x.origin = &r.origin
			store.Origin = x.origin
		}
		err = own(store, r)
	} else if err = x.tx.checkHidden("messages"); err == nil { // an older node passes on a client's CallDeliver
		x.reply, err = serveCalls(store, r, &x.r.Call)
	}
	return err
}

// calls hands x's Tx to the toolkit, and returns the partition's deferred calls.
func (x *running) calls() calls.Store {
	tx := x.tx.user("", nil)
	c := x.tx.handle.Call()
	c.Host = &x.tx
	c.Writer = &x.tx
	c.Reserve = true // only the service's own writes need room
	return calls.Store{Tx: tx, Partitions: x.v.Service.Partitions, Ring: x.v.env.Rings.Ring(), Service: x.v.ID.Service}
}

// runHeld runs a deferred command that a test has taken from a host with HoldCalls.
func (x *running) runHeld() (err error) {
	tx := x.tx.user(x.r.Call.Bucket, x.r.Call.Key)
	h, cmd := header.Parse(x.r.Call.Body, header.Question)
	asker, asked := h.Asker, h.Has(header.Question)
	x.tx.handle.Call().Deferred = true
	tx.Memo().Asked = asked
	tx.Memo().AnyCodec = question.TakesAnyCodec(asker.Head)
	x.reply, err = x.v.User().Command(tx, cmd)
	if err == nil && asked {
		err = x.tx.answer(asker, x.reply)
	}
	return service.UserError(err)
}

// serveCalls runs a command with wire.CallDeliver: a delivery, a relay, or an operator's.
func serveCalls(store calls.Store, r *nested, call *wire.Call) ([]byte, error) {
	body := call.Body
	if string(body) == schema.PurgeOrder {
		return nil, r.purge(hidden.Owner{Bucket: call.Bucket, Key: call.Key})
	}
	if from, ok := messages.SourceOf(body); ok {
		receipt, left, err := messages.Deliver(store, r, from, body)
		r.x.v.pace.messagesLeft = left
		return receipt, err
	}
	if tasks.IsRelay(body) {
		return r.serveRelay(store, body)
	}
	return nil, operator.Run(store, body, r.x.v.elseOf)
}

// maxNestedWrites bounds the bytes that one deferred command writes, so that it fits into a log entry with others.
const maxNestedWrites = 2 << 20

// nested runs deferred commands as parts of one command. It implements calls.Leader.
type nested struct {
	x       *running
	written int  // bytes
	spoiled bool // the user's vnode must be replaced before it runs another
	reply   []byte
	origin  calls.Origin

	// Room for each command in turn, and its writes.
	spare    *commandTx // nil while a command runs, and after its handler was abandoned
	writes   [8]storage.Write
	replaced [8]vnodes.Stamp
}

var nesteds = sync.Pool{New: func() any { return new(nested) }}

// release recycles n.
func (n *nested) release() {
	n.x.origin = nil
	n.x.tx.forgetMaps()
	*n = nested{spare: n.spare}
	nesteds.Put(n)
}

// newTxn returns the txn for the deferred command c. endTxn must follow.
func (n *nested) newTxn(c *calls.Call, trace *wire.Trace) *commandTx {
	t := n.spare
	n.spare = nil
	if t == nil {
		t = new(commandTx)
	}
	t.beginPart(&n.x.tx)
	t.deferred = c
	t.trace = trace
	t.writes = n.writes[:0]
	t.replaced = n.replaced[:0]
	return t
}

func (n *nested) endTxn(t *commandTx) {
	if !t.abandoned() {
		*t = commandTx{}
		n.spare = t
	}
}

func (n *nested) Reply() []byte { return n.reply }

func (n *nested) Writes() []storage.Write { return n.x.tx.writes }

// Term is that of the log's last entry: a leader begins its term with one.
func (n *nested) Term() uint64 {
	if log := n.x.tx.log; log != nil {
		return log.Mark.Term
	}
	return 0
}

func (n *nested) Charge(bytes int) { n.written += bytes }

func (n *nested) Full() bool {
	return n.x.v.rates.EndsStep(n.written) || n.spoiled || n.written > maxBatchWrites || n.x.v.Paused()
}

func (n *nested) Run(c *calls.Call) (failed, fatal error) {
	try := n.x.v.BeginTry(c)
	endedBefore := n.x.ended
	failed, fatal = n.run(c, try.Trace())
	if failed != nil {
		n.x.ended = endedBefore
	}
	if fatal == nil {
		try.LogFailure(failed)
		try.Count(failed, false)
	}
	try.End(failed)
	return failed, fatal
}

func (n *nested) run(c *calls.Call, trace *wire.Trace) (failed, fatal error) {
	v := n.x.v
	t := n.newTxn(c, trace)
	defer n.endTxn(t)
	if c.Replaceable() {
		t.freedCalls = 1 // enough for one call of any size
	}
	t.user(c.Bucket, c.Key)
	t.handle.Call().Deferred = true
	v.inbox.Progress.BeginOwn()
	defer v.inbox.Progress.EndOwn()
	v.beginHandler()
	n.reply, failed = t.runDeferred(c)
	took := v.endHandler()
	v.table.methodScores.Note(v.ID.Service, c.Body, took)
	t.parent.room = t.room
	if f := t.handler.failure; f != nil {
		return n.contained(f)
	}
	if err := t.err(); err != nil {
		// The command may have put any error there with Tx.Fail, so the store must confirm that it is at fault.
		if e := env.AsError(err); e.Code == wire.DiskFull && t.room == roomRefused {
			fatal = e
		} else if errors.Is(err, storage.ErrCorrupt) || v.Check() != nil {
			fatal = err
		}
	}
	size := storage.MaxEncodedSize(t.writes)
	failed = cmp.Or(t.err(), failed)
	if failed == nil && size > maxNestedWrites {
		failed = wire.Errorf(wire.TooLarge, "the command writes %d bytes, and a deferred one at most %d: split it", size, maxNestedWrites)
	}
	if failed != nil {
		if len(t.writes) > 0 || t.err() != nil || errors.Is(failed, service.ErrPanicked) {
			n.spoiled = true // its fields may reflect writes that are undone
			v.MarkStale(t.lossBy(failed))
		}
		t.warnIfLacking(c, failed)
		t.warnIfRunaway(c, failed)
		n.written += len(c.Body) // it is stored for another try
		return failed, fatal
	}
	n.written += size
	t.commitPart()
	return nil, nil
}

var deferredKinds = [...]contain.Kind{calls.Timer: contain.Timer, calls.Message: contain.Message, calls.Result: contain.TaskResult, calls.Chore: contain.Timer}

// runDeferred runs c as t's command.
func (t *commandTx) runDeferred(c *calls.Call) ([]byte, error) {
	if hidden.Is(c.Body) {
		return t.v.call(func() ([]byte, error) { return nil, t.runChore(c.Body) })
	}
	asker, cmd, asked := c.Question()
	t.handle.Call().Retried = c.Error != ""
	memo := &t.handle.Call().Memo
	memo.Asked = asked
	memo.AnyCodec = question.TakesAnyCodec(asker.Head)
	memo.Cause = c.Cause()
	memo.Due = c.Due()
	memo.Sender = c.Sender()
	call := contain.Call{Kind: deferredKinds[c.Kind], Body: cmd, ID: cmp.Or(c.Number, c.ID), Due: c.Time}
	reply, err := t.runContained(&call, func(user vnodes.Vnode, tx *vnodes.Tx, cmd []byte) ([]byte, error) { return user.Command(tx, cmd) })
	t.command.v.noteCommand(cmd, t.v.HandlerTime())
	if err == nil && asked {
		err = t.answer(asker, reply)
	}
	return reply, err
}

// answer sends the reply of t's command to who has asked. The answer is among t's writes, so both count or neither does.
func (t *commandTx) answer(to header.Asker, reply []byte) error {
	if t.err() == nil {
		t.handle.Call().Err = t.withCalls(func(store calls.Store) error { return store.Answer(t.owner(), to, reply) })
	}
	return t.err()
}

// contained is the result of Run for a command that was not begun, or has not returned. It is parked if it is at fault.
func (n *nested) contained(f *contain.Failure) (failed, fatal error) {
	if f.MayRun() {
		n.spoiled = true
		n.x.v.MarkStale(Loss{Cause: Hung, Err: f})
	}
	if f.Final() {
		return vnodes.Permanent(f), nil
	}
	return f, f
}

package slot

import (
	"errors"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/backlog"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/pinned"
	"github.com/ringcore/ringcore/internal/services/schema"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/diskqueue"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// command runs one command, hands out its effect, and answers when it is durable here.
func (v Turn) command(r *wire.Request) {
	reads := r.Call.Flags&wire.CallRestore == 0 && v.Service.Reads(r.Call.Body)
	switch {
	case reads && v.ID.Fallback != "":
		v.env.Fail(r, wire.Unavailable, "the owner is down, and this command reads what only the owner knows")
		return
	case reads && v.Service.Merger == nil && !v.sole():
		v.env.Fail(r, wire.Refused, "this command reads what it replaces: that needs one replica, a vnode without Blind, or one with Merge")
		return
	}
	x := v.newCommand(r)
	if err := x.execute(); err != nil {
		v.refuse(r, err)
		return
	}
	v.chargeDisk(r, x.tx.writes)
	x.storing = v.env.Config.RoundTrips.OwnDisk().Begin(diskqueue.CostOf(x.tx.writes))
	if len(x.tx.writes) == 0 || r.Spreader == nil {
		v.Append(x.tx.writes, x.durable)
		return
	}
	r.Ahead = v.ahead(x.tx.writes)
	r.Reserve = x.tx.room == roomUnneeded
	r.Written = x
	effect := storage.AppendWrites(make([]byte, 0, storage.MaxEncodedSize(x.tx.writes)), x.tx.writes)
	if x.tx.usedActor || v.actorWrites.Load() > 0 {
		x.storeThenSpread(effect)
		return
	}
	r.Spreader.Spread(effect, x.reply)
	v.Append(x.tx.writes, x.durable)
}

// storeThenSpread is for a command that has written under this copy's actor, or may have read such a write that
// is not durable yet. If a crash lost it here while another replica had it, the actor's next write would claim to
// have seen it, and erase it together with all that it had replaced.
func (x *running) storeThenSpread(effect []byte) {
	if x.tx.usedActor {
		x.v.actorWrites.Add(1)
	}
	x.v.Append(x.tx.writes, func(err error) {
		if x.tx.usedActor {
			x.v.actorWrites.Add(-1)
		}
		if err == nil {
			x.r.Spreader.Spread(effect, x.reply)
		}
		x.durable(err)
	})
}

// running is a command from when it begins to run until what it has written is durable.
// It holds what most commands need, so that one costs few allocations.
type running struct {
	v        Turn
	r        *wire.Request
	tx       commandTx
	reply    []byte
	write    [1]storage.Write
	replaced [1]vnodes.Stamp
	origin   *calls.Origin // in a step of the deferred calls
	ended    *endedRun     // the last run that it has ended
	slow     *slowCommand  // nil unless a slow handler is running
	blocked  bool          // it has failed because it has blocked its partition
	split    bool          // it is a turn of a delivery, and not the last
	byLeader bool          // see takeLeaderMark

	openMaps openMaps
	storing  backlog.Write // of a command without a log
}

func (v Turn) newCommand(r *wire.Request) *running {
	x := &running{v: v, r: r}
	x.tx.v = v.vnode
	x.tx.command = x
	x.tx.writes = x.write[:0]
	x.tx.replaced = x.replaced[:0]
	return x
}

// execute runs the command and collects its writes, which count only if it returns nil.
func (x *running) execute() (err error) {
	v := x.v
	r := x.r
	if err := v.decideAtStart(r).Err(); err != nil {
		return err
	}
	if Late(r) && !forCalls(r) { // after a slow New, Opened or Lead; undoing the command would cost the vnode that they have built
		return wire.Errorf(wire.Deadline, "the deadline passed while the partition's vnode was starting: the command has not run")
	}
	restores := r.Call.Flags&wire.CallRestore != 0
	// A service with WhileLeading has no blind commands. So apart from a restore, only a pinned command can be forsaken.
	if v.Service.WorksWhileLeading && !restores && r.Caller != nil && r.Caller.Forsaken() {
		return wire.Errorf(wire.Unavailable, pinned.Ended)
	}
	v.served = true
	if restores {
		err = x.restore()
		v.Changed(x.tx.writes)
	} else {
		err = x.run()
	}
	switch {
	case x.tx.abandoned():
	case errors.Is(err, service.ErrPanicked):
		v.MarkStale(x.tx.lossBy(err))
		_ = v.renew() // its fields may be half changed; the gate tells later requests of a failure
		return err
	case x.tx.err() != nil:
		err = x.tx.err()
	case len(x.tx.writes) == 0 && err != nil:
		return err
	case err != nil:
	case len(x.tx.writes) > 0 && x.givenUp():
		// If the process was paused, the caller may have retried elsewhere. These writes, stamped only now, would overwrite what
		// was written since. A late command without writes has nothing to undo, so it succeeds, and the vnode keeps its memory.
		v.MarkStale(Loss{Cause: LateCommand, Key: r.Call.Key})
		return wire.Errorf(wire.Deadline, "the deadline passed while the command ran, or its caller has given it up: nothing was written")
	default:
		return x.finish()
	}
	v.MarkStale(x.tx.lossBy(err)) // its fields may reflect writes that are undone or a read that failed, or still be in use
	return err
}

// givenUp reports whether the command's caller may have sent it to another replica meanwhile.
func (x *running) givenUp() bool {
	r := x.r
	switch {
	case forCalls(r): // deferred calls run once however often they are tried
		return false
	case Late(r):
		return true
	case r.Caller == nil || !r.Caller.Forsaken():
		return false
	}
	return r.Call.Flags&wire.CallRestore != 0 || !x.v.Service.Reads(r.Call.Body)
}

// run calls the user's vnode; a panic becomes an error and is logged.
func (x *running) run() (err error) {
	defer func() {
		if why := recover(); why != nil {
			err = x.v.env.Panicked(x.v.Service, x.v.ID.Partition, why)
		}
	}()
	if forCalls(x.r) {
		return x.runInTurn()
	}
	if x.r.Call.Flags&wire.CallBatch != 0 {
		return x.runBatch()
	}
	body := x.r.Call.Body
	if x.v.Service.WorksWhileLeading {
		body = x.takeLeaderMark(body)
	}
	if x.v.isBatch(body) {
		return x.runEach(body)
	}
	x.reply, err = x.call(&x.tx, x.r.Call.Key, body)
	return err
}

// call runs a caller's command in t. A prompt one has promised not to hang, and only such run on a borrowed goroutine.
func (x *running) call(t *commandTx, key, cmd []byte) ([]byte, error) {
	v := x.v
	t.user(x.r.Call.Bucket, key)
	t.trace = x.r.Trace
	t.handle.Call().ByLeader = x.byLeader
	if v.Service.Buckets != nil && schema.Migrates(cmd) {
		t.visible.purpose = migrating
	}
	if v.inbox.Borrowed() || v.Service.Prompt != nil && v.Service.Promptly(cmd) {
		return t.runTrusted(cmd)
	}
	v.beginHandler()
	reply, err := t.runContained(&contain.Call{Kind: contain.Command, Body: cmd, Observer: x}, callCommand)
	took := v.endHandler()
	v.pace.noteCall(took)
	v.noteCommand(cmd, took)
	if x.slow != nil {
		err = x.endSlow(err)
	}
	return reply, err
}

// durable answers the command.
func (x *running) durable(err error) {
	x.storing.End(err == nil)
	if err != nil {
		x.v.MarkStale(Loss{Cause: StorageFailed, Err: err})
		failure := env.AsError(Unwritten(err))
		if failure.Code == wire.Internal { // the writes are in the memtable, and may be in the log
			failure = wire.Errorf(wire.Maybe, "%s", failure.Message)
		}
		x.v.env.FailErr(x.r, failure)
		return
	}
	x.r.Reply(wire.OK, x.v.env.Epoch(), x.reply)
}

// refuse answers a command that has done nothing. If this copy is damaged and there
// are others, one of those may run it.
func (v *Vnode) refuse(r *wire.Request, err error) {
	if errors.Is(err, storage.ErrCorrupt) && v.ID.Fallback == "" && v.Service.Replicas(v.env.Rings.Ring()) > 1 {
		v.env.Fail(r, wire.NotReadable, err.Error())
		return
	}
	v.env.FailErr(r, err)
}

// maxBatchWrites bounds the bytes that a batch writes. Short commands may rewrite long records.
const maxBatchWrites = 256 << 10

// runBatch runs the commands of a call with wire.CallBatch as one. If any fails, nothing is written
// and the sender runs them separately.
func (x *running) runBatch() error {
	x.reply = make([]byte, 0, 32)
	for rest := x.r.Call.Body; len(rest) > 0; {
		var c wire.BatchedCall
		var ok bool
		if rest, ok = c.Cut(rest); !ok || c.Partition != x.r.Partition {
			return wire.Errorf(wire.Refused, "the batch is malformed")
		}
		reply, err := x.call(&x.tx, c.Key, c.Body)
		if x.tx.abandoned() || errors.Is(err, service.ErrPanicked) {
			return err
		}
		// Only a refusal in the log keeps a retry's first try from running later, and a full disk logs none.
		if x.tx.err() != nil && x.tx.room == roomRefused && x.r.Call.Age > 0 {
			return x.tx.err()
		}
		if err != nil || x.tx.err() != nil || storage.MaxEncodedSize(x.tx.writes) > maxBatchWrites {
			x.tx.handle.Call().Err = nil // else it would be the result of every command
			return wire.Errorf(wire.Refused, "a command of the batch has failed or writes too much")
		}
		x.reply = (&wire.BatchedReply{Body: reply}).Append(x.reply)
	}
	return nil
}

package slot

import (
	"cmp"
	"errors"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/batch"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// The calls of typed.Command.DoAll share a command, and so a request and a log entry; see package batch. Unlike in a router's
// batch (runBatch), each has its own txn and its own outcome, and a handler never runs twice because another has failed.

const (
	// batchTime is how long a batch may go on beginning calls, while other requests wait.
	batchTime = 20 * time.Millisecond
	// batchReplyBytes leaves room for one more reply within the 4 KiB that a log keeps for a retry.
	batchReplyBytes = 3 << 10
)

// isBatch reports whether a command is such a batch. Other services get its body, and do not know the method.
func (v *Vnode) isBatch(body []byte) bool { return v.Service.TakesBatches && batch.Is(body) }

// runEach runs the first calls of a batch, and at least one unless the batch is malformed.
func (x *running) runEach(body []byte) error {
	v := x.v
	r := v.env.Rings.Ring()
	t := new(commandTx)
	began := time.Now()
	written := 0
	for calls := batch.Calls(body); len(calls) > 0; {
		key, cmd, rest, ok := batch.Cut(calls)
		if !ok || header.NamesUser(cmd) { // no entrance has checked that name
			return x.endEach(wire.Errorf(wire.BadRequest, "the batch is malformed"))
		}
		if r.Locate(x.r.Call.Bucket, key) != v.ID.Partition { // the caller's ring is from before a resize
			return x.endEach(wire.Errorf(wire.BadRequest, "the batch is not addressed to the key of its first call"))
		}
		calls = rest
		outcome, err := x.runPart(t, key, cmd)
		if err != nil {
			return err
		}
		x.reply = outcome.Append(x.reply)
		written += storage.MaxEncodedSize(t.writes)
		full := written > maxBatchWrites || len(x.reply) > batchReplyBytes || time.Since(began) > batchTime
		if full || v.Stale() || outcome.Code.Transient() { // the caller repeats such a call before the later ones
			break
		}
		v.inbox.Progress.Note()
	}
	return nil
}

// endEach stops before a call that cannot run here. That fails the batch only if it is the first.
func (x *running) endEach(why error) error {
	if len(x.reply) == 0 {
		return why
	}
	return nil
}

// runPart runs one call of a batch in t, and adds its writes to the command's if it succeeds. An error fails the whole batch.
func (x *running) runPart(t *commandTx, key, cmd []byte) (outcome wire.BatchedReply, fatal error) {
	v := x.v
	t.beginPart(&x.tx)
	endedBefore := x.ended
	reply, err := x.call(t, key, cmd)
	if t.abandoned() || x.blocked {
		v.MarkStale(t.lossBy(err))
		return outcome, cmp.Or(t.err(), err)
	}
	err = cmp.Or(t.err(), err)
	if err == nil {
		x.tx.room = t.room
		t.commitPart()
		return wire.BatchedReply{Body: reply}, nil
	}
	x.ended = endedBefore
	if len(t.writes) > 0 || t.err() != nil || errors.Is(err, service.ErrPanicked) {
		v.MarkStale(t.lossBy(err)) // its fields may reflect writes that are undone
	}
	outcome.Code, outcome.Body = v.result(nil, err)
	return outcome, nil
}

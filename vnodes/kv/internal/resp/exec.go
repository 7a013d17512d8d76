package resp

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/caller"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
)

// exec runs the queued commands. Those on keys of exact buckets form one transaction, and the others
// follow in order. A command on a whole database cannot be isolated, so a new transaction begins
// after it.
func (c *request) exec() {
	conn := c.conn
	tx := conn.tx
	watched := conn.watched
	if tx == nil {
		c.error("ERR EXEC without MULTI")
		return
	}
	conn.endTx()
	switch {
	case tx.aborted:
		c.error("EXECABORT Transaction discarded because of previous errors.")
		return
	case watched.failed:
		c.nullArray()
		return
	}
	t, rest, err := conn.commitNext(c.ctx, tx.calls, watched.keys)
	switch {
	case err != nil && caller.Code(err) == wire.Unmet:
		c.nullArray()
		return
	case err != nil:
		c.fail(err)
		return
	}
	c.array(len(tx.calls))
	conn.out = c.b
	for t.answer(nil); len(rest) > 0; {
		t, rest, err = conn.commitNext(c.ctx, rest, nil)
		t.answer(err)
	}
	c.b = conn.out
}

// commitNext plans and commits the first transaction of calls, and does that again if a resize comes between.
func (c *conn) commitNext(ctx context.Context, calls []*request, watched []watchedKey) (t *plan, rest []*request, err error) {
	for {
		t, rest = c.plan(calls, watched)
		if err = t.commit(ctx); !c.srv.kv.Outgrown(t.ring, err) {
			return t, rest, err
		}
	}
}

// plan is a transaction, divided by bucket and partition.
type plan struct {
	conn   *conn
	ring   *ring.Ring // by which it is divided
	calls  []*request
	steps  [][]plannedStep // of each call; nil for one outside the transaction
	parts  []codec.Part
	index  map[partID]int // into parts
	stages []stage        // at least one
	err    error          // why it cannot be committed
}

func (c *conn) newPlan(calls []*request) *plan {
	return &plan{
		conn: c, ring: c.srv.kv.Cluster.Ring(), calls: calls,
		steps: make([][]plannedStep, len(calls)), index: map[partID]int{}, stages: make([]stage, 1),
	}
}

type partID struct {
	bucket    string
	partition ring.Partition
}

// plannedStep is the position of a step in the stages, or its reply if no single vnode gives that.
type plannedStep struct {
	stage, part, step int
	reply             *codec.Reply
}

// plan takes calls up to the first one on a whole database, and returns the rest.
func (c *conn) plan(calls []*request, watched []watchedKey) (t *plan, rest []*request) {
	if i := slices.IndexFunc(calls, func(call *request) bool { return call.access()&accessWhole != 0 }); i >= 0 {
		rest = calls[i+1:]
		calls = calls[:i+1]
	}
	t = c.newPlan(calls)
	for _, w := range watched {
		i := t.part(w.bucket, w.Key)
		p := &t.parts[i].Program
		p.Watches = append(p.Watches, w.Watch)
	}
	bucket := c.bucket
	for i, call := range calls {
		call.authorize(bucket)
		switch {
		case call.denied != nil:
			t.err = call.denied
		case call.cmd.data != nil && c.srv.kv.RunsPrograms(bucket):
			t.steps[i], t.err = t.add(call, bucket)
		case call.cmd.name == "script" && call.option(1) == "load" && len(call.args) == 3:
			call.loadScript(call.args[2]) // for an EVALSHA that follows
		}
		bucket = call.selects(bucket)
		if t.err != nil {
			break
		}
	}
	return t, rest
}

// part returns the position of the part for a key's partition.
func (t *plan) part(bucket string, key []byte) int {
	id := partID{bucket, t.ring.Locate(bucket, key)}
	i, ok := t.index[id]
	if !ok {
		i = len(t.parts)
		t.parts = append(t.parts, codec.Part{Bucket: bucket, Key: key})
		t.index[id] = i
	}
	return i
}

// addStep adds a step to the last stage. The steps of the first are the parts' programs.
func (t *plan) addStep(bucket string, key []byte, step codec.Step) plannedStep {
	at := plannedStep{stage: len(t.stages) - 1, part: t.part(bucket, key)}
	if p, later := &t.parts[at.part].Program, t.stages[at.stage].steps; at.stage == 0 {
		at.step = len(p.Steps)
		p.Steps = append(p.Steps, step)
	} else {
		at.step = len(later[at.part])
		later[at.part] = append(later[at.part], step)
	}
	return at
}

func (t *plan) add(call *request, bucket string) (planned []plannedStep, err error) {
	if call.spans(bucket) {
		return t.addSpan(call, bucket)
	}
	whole, problem := call.step()
	if problem != "" {
		return []plannedStep{{reply: &codec.Reply{Kind: codec.ReplyError, Bytes: []byte(problem)}}}, nil
	}
	for _, step := range call.cmd.data.Split(whole) {
		switch key, reply, err := caller.Route(call.cmd.data, step, t.conn.srv.cfg.Now); {
		case err != nil:
			return nil, err
		case key == nil:
			planned = append(planned, plannedStep{reply: new(reply)})
		default:
			planned = append(planned, t.addStep(bucket, key, step))
		}
	}
	return planned, nil
}

func (t *plan) commit(ctx context.Context) error {
	if t.err != nil || len(t.parts) == 0 {
		return t.err
	}
	s := t.conn.srv
	if s.enter(1) == 0 {
		return errRESPStops
	}
	defer s.leave(1)
	return t.transact(ctx)
}

// transact is commit for a caller that has one of the server's slots.
func (t *plan) transact(ctx context.Context) (err error) {
	const perPart, longest = 200 * time.Millisecond, 20 * time.Second
	kv := t.conn.srv.kv
	least := updateTimeout
	commits := roundtrip.Of(kv.Cluster).Wait(0, roundtrip.Call*(3+len(t.stages)))
	if commits > least { // the nodes are too far apart to answer before go-redis resends, so a short limit gains nothing
		least = kv.Timeout()
	}
	o := kvcall.Options{Timeout: min(least+time.Duration(len(t.parts)+len(t.stages)-2)*perPart, longest)}
	if len(t.stages) > 1 {
		return t.runStages(ctx, o)
	}
	t.stages[0].replies, err = t.conn.srv.kv.Transact(ctx, t.parts, o)
	return err
}

// answer writes the replies of all calls, and runs those outside the transaction. err is that of commit.
func (t *plan) answer(err error) {
	for i, n := 0, 0; i < len(t.calls); i += n {
		n = 1
		switch {
		case err != nil:
			t.conn.tell(t.calls[i], true, func(call *request) { call.fail(err) })
		case t.steps[i] != nil:
			t.conn.srv.served.Add(1)
			t.conn.tell(t.calls[i], true, func(call *request) { call.encode(engine.Join(t.replies(t.steps[i]))) })
		default:
			n = t.concurrent(i)
			t.conn.run(t.calls[i : i+n])
		}
		t.conn.flushIfLong()
	}
}

func (t *plan) replies(steps []plannedStep) []codec.Reply {
	replies := make([]codec.Reply, len(steps))
	for i, s := range steps {
		if s.reply == nil {
			s.reply = &t.stages[s.stage].replies[s.part][s.step]
		}
		replies[i] = *s.reply
	}
	return replies
}

// concurrent returns how many calls from first on may run at once without visible reordering: those
// of the EXPIRE family, of which Django sends one per key of a set_many.
func (t *plan) concurrent(first int) int {
	end := first
	for end < min(len(t.calls), first+MaxBatch) && t.steps[end] == nil && strings.Contains(t.calls[end].cmd.name, "expire") {
		end++
	}
	return runnable(t.calls[first:max(end, first+1)])
}

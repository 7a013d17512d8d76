package resp

import (
	"context"
	"slices"

	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/internal/caller"
	"github.com/ringcore/ringcore/vnodes/kv/internal/engine"
)

// A command such as RENAME may have keys in several partitions, and write one by what it reads of another.
// It ends a stage of its transaction: that stage reads the keys, this node evaluates the command, and the
// next stage begins with its writes. All keys stay locked meanwhile, so a busy one cannot starve it.

// stage is the steps of a transaction up to such a command.
type stage struct {
	steps   map[int][]codec.Step // by part
	replies [][]codec.Reply      // of each part to its steps

	span  *engine.Span  // the command that ends the stage; nil in the last stage
	reads []plannedStep // of span's keys
	reply *codec.Reply  // of span
}

// spans reports whether the call's keys are beyond one vnode when bucket is selected.
func (c *request) spans(bucket string) bool {
	cmd := c.cmd.data
	if !cmd.Is(engine.Spans) {
		return false
	}
	_, namesDB := cmd.Destination(c.args)
	return namesDB || !c.kv().Colocated(bucket, cmd.Keys(c.args))
}

// destination returns the bucket that the call writes when bucket is selected.
func (c *request) destination(bucket string) string {
	if db, ok := c.cmd.data.Destination(c.args); ok {
		return databases[db]
	}
	return bucket
}

// addSpan ends the last stage with a call that spans.
func (t *plan) addSpan(call *request, bucket string) ([]plannedStep, error) {
	if err := call.checkExact(bucket); err != nil {
		return nil, err
	}
	span := call.cmd.data.NewSpan(call.args, slices.Index(databases[:], bucket))
	reply := new(codec.Reply)
	if len(span.Refs) == 0 { // no key is valid
		var err error
		*reply, err = span.Evaluate(nil, nil)
		return []plannedStep{{reply: reply}}, err
	}
	var reads []plannedStep
	for _, r := range span.Refs {
		reads = append(reads, t.addStep(databases[r.DB], r.Key, r.Read()))
	}
	last := &t.stages[len(t.stages)-1]
	last.span = span
	last.reads = reads
	last.reply = reply
	t.stages = append(t.stages, stage{steps: map[int][]codec.Step{}})
	return []plannedStep{{reply: reply}}, nil
}

// runStages is transact for a plan of several stages.
func (t *plan) runStages(ctx context.Context, o kvcall.Options) error {
	ctx, cancel := kvcall.Bound(ctx, o.Timeout, caller.DefaultTimeout)
	defer cancel()
	for _, stage := range t.stages[1:] {
		for i, steps := range stage.steps {
			p := &t.parts[i].Program
			for _, step := range steps {
				for _, key := range slices.DeleteFunc(slices.Clone(engine.Lookup(step[0]).Keys(step)), invalidKey) {
					p.Steps = append(p.Steps, engine.Lock(key))
				}
			}
		}
	}
	return t.conn.srv.kv.Coordinator(o).RunStages(ctx, t.parts, t.nextStage)
}

// nextStage implements txn.Stages.
func (t *plan) nextStage(done int, replies [][]codec.Reply) ([][]codec.Step, error) {
	stage := &t.stages[done]
	stage.replies = slices.Clone(replies)
	for i := 0; done > 0 && i < len(replies); i++ { // without those to the writes
		stage.replies[i] = replies[i][len(replies[i])-len(stage.steps[i]):]
	}
	if stage.span == nil {
		return nil, nil
	}
	next := make([][]codec.Step, len(t.parts))
	reply, err := stage.span.Evaluate(t.replies(stage.reads), func(r *engine.Ref, write codec.Step) {
		i := t.part(databases[r.DB], r.Key)
		next[i] = append(next[i], write)
	})
	*stage.reply = reply
	for i, steps := range t.stages[done+1].steps {
		next[i] = append(next[i], steps...)
	}
	return next, err
}

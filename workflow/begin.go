package workflow

import (
	"context"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Begun is the reply to [Workflow.Begin].
type Begun struct {
	Execution string `json:"execution"` // the ID of the run; pass it to [Workflow.Only] and [Signal.Only]
	Joined    bool   `json:"joined"`    // the run existed already, so nothing was started
}

// Begin is like [Workflow.Start], but returns the run's execution: an ID that tells it from the key's earlier and later runs
// (a run ID). It also says whether the key had that run already.
//
//	begun, err := checkout.Begin(ctx, node, key, order)
//	receipt, err := checkout.Only(begun.Execution).Result(ctx, node, key)
//
// If another run replaces this one (see Rerun), its status and outcome stay readable for the rest of its Keep: see
// [Workflow.Past]. Until all nodes have the capability workflow-executions, Begin fails with ringcore.ErrNotSupported.
func (f Workflow[A, R]) Begin(ctx context.Context, on typed.Caller, key string, args A) (Begun, error) {
	return f.BeginCommand().Do(ctx, on, key, args)
}

// BeginCommand returns the typed command behind [Workflow.Begin]. Use its Once method to add an idempotency key. A handler
// gets the reply with its Ask method, and a workflow with [Call].
func (f Workflow[A, R]) BeginCommand() typed.Command[A, Begun] {
	return typed.Command[A, Begun]{Service: f.Service, Name: f.Name + runcalls.BeginSuffix, Public: f.Public, Codec: f.only.ofStart()}
}

// Execution returns the ID of this run, as [Workflow.Begin] does. It is no step. It stays the same through a
// [Workflow.Restart] and through retries. Pass it to a task as an argument if another system is to answer this very run.
func (w *Run) Execution() string { return w.replay.Origin.Execution(w.replay.Header) }

func (f Workflow[A, R]) beginMethod(s *service) typed.Method {
	return f.BeginCommand().By(func(tx *ringcore.Tx, args A) (Begun, error) {
		encoded, err := typed.Encode(tx, nil, args, nil)
		if err != nil {
			return Begun{}, err
		}
		return s.begin(tx, record.Origin{Workflow: f.Name, Args: encoded, Caller: tx.Caller()})
	})
}

// begin is start with a reply. It takes the execution first, since the run may end and get a successor in this very turn.
func (s *service) begin(tx *ringcore.Tx, o record.Origin) (Begun, error) {
	if tx.Capability(record.ExecutionsCapability) == 0 { // an older leader would replace the run without keeping it
		return Begun{}, needsCapability("Begin", record.ExecutionsCapability)
	}
	if why := s.checkStart(tx, &o); why != nil {
		return Begun{}, typed.Permanent(why)
	}
	o.Seed = s.seedOfStart(tx, o.Workflow)
	own := record.ExecutionOf(o.Seed)
	if tx.Deferred() && isPast(tx, o.Workflow, own) { // a restore of its sender has repeated the message
		return Begun{Execution: own, Joined: true}, nil
	}
	t := s.openUntraced(tx)
	switch {
	case s.runFor(tx, t, address{kind: startEvent, origin: &o}) == presentRun:
		return t.joinAndName(o)
	case t != nil && !t.Header.State.Ended():
		return Begun{}, t.errStillStopping()
	}
	next, err := s.createNext(tx, t, o, nil)
	if err != nil {
		return Begun{}, err
	}
	next.Store.WillHave(record.Named)
	return Begun{Execution: own}, next.launch(o, nil)
}

func (t *turn) joinAndName(o record.Origin) (Begun, error) {
	t.JoinTrace()
	if err := t.join(o, nil); err != nil {
		return Begun{}, err
	}
	joined := Begun{Execution: t.Store.Execution(), Joined: true}
	if t.Store.MayHave(record.Named) {
		return joined, t.Tx.Err()
	}
	t.Store.WillHave(record.Named)
	return joined, t.Store.Save()
}

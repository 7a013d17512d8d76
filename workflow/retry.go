package workflow

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/schedulewatch"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/event"
	"github.com/ringcore/ringcore/workflow/internal/record"
	"github.com/ringcore/ringcore/workflow/internal/recovery"
	"github.com/ringcore/ringcore/workflow/internal/schedule"
)

// Retry resumes a failed or held (suspended) run at the step that failed, even if that step belongs to a compensation
// ([Run.Undo]). The step begins again with a fresh set of tries, and a task keeps its idempotency key, run.ID. Parallel
// steps begin again too if they failed, or if the run's failure cancelled them. No successful step is repeated. If the
// failed step is a child workflow, the child is retried in the same way.
//
// Retry resumes a completed run in one case: the run's last step is an [Each], some items of that have used up their
// tries, and the run is not a child workflow. Those items are then tried again.
//
// Retry does nothing to a run that is in progress, or to any other completed run, so it is safe to call again after any
// error. A run that had ended gets its whole Timeout again. If the run cannot be resumed, Retry fails with
// ringcore.ErrConflict, and says why. For example, its compensations may have run already. Or it may belong to a
// [Schedule] without Overlap, of which another run is open.
func (f Workflow[A, R]) Retry(ctx context.Context, on typed.Caller, key string) error {
	return sendRetry(ctx, on, f.Service, key, f.only, event.RetryOptions{Workflow: f.Name})
}

// RetryAfresh is like Retry, but if an ended run or one of its children cannot be resumed, that run starts again from
// the beginning with its stored arguments. This works even for a run that was cancelled.
//
// The run then takes all steps again, and its tasks get new idempotency keys (run.ID). So each effect that no
// compensation has reversed happens twice. You must also send the signals again that the run had read.
func (f Workflow[A, R]) RetryAfresh(ctx context.Context, on typed.Caller, key string) error {
	return sendRetry(ctx, on, f.Service, key, f.only, event.RetryOptions{Workflow: f.Name, Afresh: true})
}

func sendRetry(ctx context.Context, on typed.Caller, service, key string, only naming, options event.RetryOptions) error {
	args, _ := json.Marshal(options) // strings and booleans always encode
	if err := schedulewatch.CheckRetry(ctx, on, service, key, args); err != nil {
		return err
	}
	_, err := onlyCommand(only, retryCommand(service)).Do(ctx, on, key, options)
	return err
}

func retryCommand(service string) typed.Command[event.RetryOptions, recovery.Reply] {
	return typed.Command[event.RetryOptions, recovery.Reply]{Service: service, Name: schedulewatch.RetryCommand}
}

func (s *service) onRetry(tx *ringcore.Tx, options event.RetryOptions) (recovery.Reply, error) {
	t, plan, err := s.prepareRetry(tx, options)
	if err != nil || plan.Action == recovery.Skipped {
		return plan.Reply, err
	}
	if plan.Action == recovery.Resumed {
		tx.UseReserve() // also for the messages to former parents
	}
	if t.Header.State.Ended() && t.Header.Child {
		t.Header.RetryAlone()
		t.retrier().warnFormerParents()
	}
	if err := t.retrier().retry(plan, options); err != nil {
		return recovery.Reply{}, err
	}
	if plan.Action == recovery.Resumed && len(plan.Steps) == 0 && t.Header.State == record.Held {
		return recovery.Reply{}, t.conflict("cannot go on: " + recovery.NeedsRelease(t.Header.Held.Reason))
	}
	return plan.Reply, nil
}

// onAdmit lets a retried run go on, once no other run of its schedule is open.
func (s *service) onAdmit(tx *ringcore.Tx, a schedule.Admission) (none, error) {
	t := s.openRunning(tx)
	if t == nil || t.Header.Queued != a.Queued {
		return none{}, tx.Err()
	}
	tx.UseReserve()
	tx.Cancel(event.Resume(s.name).Name)
	t.Header.Admit()
	return none{}, t.advance()
}

// onRetryPlan is onRetry as a query.
func (s *service) onRetryPlan(tx *ringcore.Tx, options event.RetryOptions) (recovery.Reply, error) {
	_, plan, err := s.prepareRetry(tx, options)
	return plan.Reply, err
}

func (s *service) prepareRetry(tx *ringcore.Tx, options event.RetryOptions) (*turn, recovery.Plan, error) {
	t, err := s.openToRepair(tx, options.Workflow)
	if err != nil {
		return nil, recovery.Plan{}, err
	}
	if options.Bulk && s.schedules.IsStale(t.Run) {
		const why = "its schedule has moved on, and has no Overlap. Retry it by its key if its work is still needed, or else free it"
		return t, recovery.PlanTo(recovery.Skipped, why), tx.Err()
	}
	plan := t.retrier().planRetry(options)
	if plan.Action == recovery.Refused {
		return nil, recovery.Plan{}, t.conflict("cannot go on: " + plan.Reason)
	}
	return t, plan, tx.Err()
}

// runFilter is the arguments of a command that needs only to find its run.
type runFilter struct {
	Workflow string `json:"workflow,omitempty"` // as in openRunOf
}

// openRunOf is open, but ignores a run of another workflow. An empty workflow stands for any.
func (s *service) openRunOf(tx *ringcore.Tx, workflow string) *turn {
	t := s.open(tx)
	if t != nil && workflow != "" && workflow != t.Header.Workflow {
		return nil
	}
	return t
}

// openToRepair is openRunOf for a command whose effect release 4 would misread.
func (s *service) openToRepair(tx *ringcore.Tx, workflow string) (*turn, error) {
	if tx.Capability(record.JournalCapability) == 0 {
		return nil, needsCapability("this", record.JournalCapability)
	}
	t := s.openRunOf(tx, workflow)
	if t == nil {
		return nil, noRun(tx)
	}
	return t, nil
}

// retrier carries out what package recovery has planned for a run.
type retrier struct {
	record.Run
	turn *turn
}

func (t *turn) retrier() retrier { return retrier{Run: t.Run, turn: t} }

// planRetry changes nothing.
func (rt retrier) planRetry(options event.RetryOptions) recovery.Plan {
	switch rt.Header.State {
	case record.Running, record.Undoing:
		return recovery.PlanTo(recovery.Skipped, "it is "+string(rt.Header.State))
	case record.Completed:
		return recovery.Of(rt.turn.load().DryRun()).PlanCompleted(options)
	case record.Held:
		return recovery.Of(rt.turn.load().DryRun()).PlanHeld(options)
	default:
		return recovery.Of(rt.turn.load().DryRun()).PlanEnded(options)
	}
}

// retry carries out a plan. The options are passed on to children.
func (rt retrier) retry(plan recovery.Plan, options event.RetryOptions) error {
	if rt.Header.State == record.Failed && rt.Header.MissedCancel() { // the operator overrides it
		rt.Header.TakeBackCancel()
	}
	if plan.Action == recovery.Resumed {
		rt.Tx.UseReserve()
	}
	if options.Bulk && plan.Action == recovery.StartedAfresh {
		recovery.Of(rt.turn.load()).WarnOfUndoWithoutWork()
	}
	rt.keepError(plan)
	h := rt.Header
	if h.State.Ended() {
		rt.revive()
	}
	h.CountRetry()
	if plan.Action == recovery.StartedAfresh {
		return rt.startAfresh(options)
	}
	if !options.Forced() {
		rt.endOverride()
	}
	if plan.Doubt != "" {
		rt.Store.Notice(record.DoubtfulRun, "child", "was retried, but %s: check whether that child has done its work", plan.Doubt)
	}
	if len(plan.Steps) > 0 {
		h.Repeat(record.Repetition{Steps: plan.Steps, Dormant: plan.Dormant, Afresh: options.Afresh, Bulk: options.Bulk})
	}
	if plan.Cause != nil {
		h.Course.LogAgainFrom(plan.Cause.Position)
	}
	return rt.turn.advance()
}

// keepError notes the error that a retry is about to take back.
func (rt retrier) keepError(plan recovery.Plan) {
	e := record.EarlierError{At: rt.Header.Ended}
	problem := rt.Store.Problem()
	if plan.Cause != nil {
		s := plan.Cause.Step
		e = record.EarlierError{At: s.Ended, Step: s.Index + 1, Name: s.Name}
		problem = s.Problem(rt.Tx)
	}
	if problem == nil {
		return
	}
	e.Error = fmt.Sprintf("%.300s", problem.Error())
	rt.Header.KeepError(e)
}

// revive takes back the end of a run.
func (rt retrier) revive() {
	rt.Store.EndRequests()
	rt.Store.SetEnding(record.Ending{})
	rt.Tx.UnmarkRun()
	rt.Tx.Cancel(event.Forget(rt.turn.service.name).Name)
	if d := rt.turn.service.workflows[rt.Header.Workflow]; d != nil && d.overdue > 0 {
		rt.turn.setOverdueTimer(d.overdue)
	}
	rt.Header.Revive()
	rt.turn.setDeadline()
	rt.turn.service.schedules.Reopen(rt.Run)
}

// startAfresh gives the run an empty journal. After a Restart it has that one's arguments.
func (rt retrier) startAfresh(options event.RetryOptions) error {
	o := rt.Store.LoadOrigin()
	o.Afresh = rt.Header.NextTime(rt.Tx)
	o.Bulk = options.Bulk
	rt.Store.SetOrigin(o)
	rt.Store.BytesWritten += len(o.Args) + len(o.Latest)
	rt.Store.StartAfresh(recovery.Of(rt.turn.load()).LastFailedChild())
	if d := rt.turn.service.workflows[o.Workflow]; d != nil {
		rt.Header.SetStopOnCancel(d.stopOnCancel)
	}
	return rt.turn.play(rt.turn.newReplay(o, nil))
}

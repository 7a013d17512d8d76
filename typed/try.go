package typed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/onetry"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/txstate"
)

// Try is a single attempt of a [Task], which the node does not retry after an error. It is a building block for code
// that schedules many tasks and their retries itself. To run a task for each item of a list, use workflow.Each instead.
//
// A Try bypasses the default limit of 16 concurrent tries per partition, so the caller must limit how many it starts.
// The task's own AtOnce and Limit still apply.
//
// Deprecated: Not for authors. It is exported for package workflow.
type Try struct {
	Task    string    `json:"task"`    // the task's Name, in the service of the command that starts the try
	ID      string    `json:"id"`      // as in Task.WithID
	Attempt int       `json:"attempt"` // run.Attempt, from 1
	First   time.Time `json:"first"`   // when the first try was started; Retry.For counts from there
	// Deadline is when Options.Within ends, for this try and all later ones; zero if there is none.
	Deadline time.Time `json:"deadline,omitzero"`

	// Group and Gap limit the rate of tries. On each node, tries with the same Group start at least Gap apart, even if
	// many are waiting. A try that would have to wait more than a second for this does not run, and its outcome has
	// Tried.Crowded set.
	Group string        `json:"group,omitempty"`
	Gap   time.Duration `json:"gap,omitzero"`

	// Patience is how long the try may stay queued behind the task's Limit. Zero means no time limit. If the time runs
	// out, the try does not run, and Tried.LackedPermit reports true.
	Patience time.Duration `json:"-"`

	Queue   string      `json:"-"` // as in Task.Queue
	Options TaskOptions `json:"-"` // as in Task.With, and already checked. Set them again before Tried.Next
}

// Tried is the outcome of a [Try]. Tag, Value and Problem are as in an [Answer]; read Value with [Decode] and an [AnswerCodec].
//
// Deprecated: Not for authors. It is exported for package workflow.
type Tried struct {
	Tag     string          `json:"tag"`
	Try     Try             `json:"try"`
	Value   json.RawMessage `json:"value,omitempty"`
	Problem *Problem        `json:"problem,omitempty"`

	Temporary  bool           `json:"temporary,omitzero"`    // another try may succeed
	RetryAfter *time.Duration `json:"retry_after,omitempty"` // what the task has passed to RetryAfter
	Crowded    bool           `json:"crowded,omitzero"`      // the try has not run, since too many of its Group were waiting, or its Patience has ended
	Took       time.Duration  `json:"took,omitzero"`         // unused; release 7 has set it for a try that failed under a Limit
}

// LackedPermit reports whether the try did not run because it was queued behind the task's Limit for longer than
// Try.Patience.
func (t *Tried) LackedPermit() bool { return t.Crowded && errors.Is(t.Problem, taskcall.ErrNoPermit) }

// Package onetry has the stored form of a try. crowdedField and the other fields of Tried follow it in the outcome.
const (
	crowdedField = `,"crowded":true`

	maxGapWait     = time.Second
	unlimitedTries = 1 << 16 // as an AtOnce
)

var errCrowded = ringcore.Errorf(ringcore.CodeUnavailable, "the try has not run, since too many others were waiting to begin")

// Ask starts the try. args must already be encoded with the task's codec. The outcome is delivered once, together with
// tag, to the callback command that is passed as answered. tx.Cancel(tag) cancels the try.
func (t Try) Ask(tx *ringcore.Tx, args []byte, answered Taker[Tried], tag string) error {
	head, err := answerHead(tx, answered, tag)
	if err != nil {
		return err
	}
	t.Group = onetry.JoinGroup(onetry.PlainGroup(t.Group), t.Patience)
	described, err := json.Marshal(t)
	if err != nil {
		return err
	}
	e := header.Envelope{Name: []byte(tag), Head: onetry.Head(head, described)}
	var options []byte
	if t.Options.isSet() {
		options = t.Options.stored(t.Deadline).Encode()
	}
	return startTask(tx, e, t.ID, t.Queue, options, withName(t.Task, args))
}

// Next returns the next try and the pause before it, according to the Retry policy that the task has in m. It
// returns nil if the task has succeeded or has failed permanently.
func (t *Tried) Next(m Methods, now time.Time) (*Try, time.Duration) {
	next := t.Try
	next.Group = onetry.PlainGroup(next.Group)
	if t.LackedPermit() {
		return &next, 0
	}
	if t.Crowded {
		return &next, maxGapWait
	}
	if !t.Temporary {
		return nil, 0
	}
	policy := m.PolicyWith(next.Task, next.Options)
	var failure error = t.Problem
	if t.RetryAfter != nil {
		failure = RetryAfter(failure, *t.RetryAfter)
	}
	again := policy.After(failure, max(next.Attempt, 1), now.Sub(next.First))
	if again == nil {
		return nil, 0
	}
	if !again.Free {
		next.Attempt++
	}
	return &next, again.Pause
}

// policyOfTry has the node give up after any error. runTry applies the exact Timeout.
func policyOfTry(p taskcall.Policy, try onetry.Try) taskcall.Policy {
	if p.Limit.Set() {
		p.Patience = try.Patience
	}
	p.Retry = taskcall.Retry{Tries: 1, For: time.Nanosecond}
	if p.AtOnce == 0 && !p.Limit.Set() {
		p.AtOnce = unlimitedTries
	}
	if p.Timeout > 0 {
		p.Timeout = max(p.Timeout, p.Timeout+maxGapWait) // the sum may overflow
	}
	return p
}

// space reserves the start of a try. If it would have to wait too long, crowded is the command that takes its outcome.
func (f *Method) space(try onetry.Try, head []byte, now time.Time) (wait time.Duration, crowded []byte) {
	wait = f.spacing.reserve(try.Group, try.Gap, now)
	if wait > maxGapWait {
		return 0, question.Failed(slices.Concat(head, []byte(crowdedField)), errCrowded)
	}
	return wait, nil
}

func (f *Method) runTry(ctx context.Context, run Run, policy *taskcall.Policy, try onetry.Try, e header.Envelope, args []byte) ([]byte, error) {
	wait, crowded := f.space(try, e.Head, time.Now().Add(skippedTime(ctx)))
	if crowded != nil {
		return crowded, nil
	}
	if wait > 0 {
		if err := awaitGap(ctx, wait); err != nil {
			return nil, err
		}
	}
	run.Attempt = try.Attempt
	answer, err := f.runWithTimeout(ctx, run, policy, e, args)
	return answer, failureOfTry(err)
}

// awaitGap waits for the start that space has reserved. It fails if the try is cancelled meanwhile, or its Within ends.
func awaitGap(ctx context.Context, wait time.Duration) error {
	host, isTask := taskcall.TryOf(ctx)
	if isTask {
		host.Postpone(wait)
	}
	if !system.Sleep(ctx, wait) {
		return ctx.Err()
	}
	if node, ok := host.(taskcall.OnNode); ok {
		return node.CheckDeadline()
	}
	return nil
}

// failureOfTry returns the error of a function as the node is to see it.
func failureOfTry(err error) error {
	_, busy := errors.AsType[*taskcall.BusyError](err)
	if errors.Is(err, ringcore.ErrNotSupported) && !isPermanent(err) && !busy {
		return errors.New(err.Error()) // else the node would repeat the try, as for a task that a release lacks
	}
	return err
}

func (f *Method) runWithTimeout(ctx context.Context, run Run, policy *taskcall.Policy, e header.Envelope, args []byte) ([]byte, error) {
	if policy.Timeout == 0 {
		return f.task(ctx, run, e, args)
	}
	limited, release := context.WithTimeout(ctx, policy.Timeout)
	defer release()
	answer, err := f.task(limited, run, e, args)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		err = policy.CutShort(taskcall.TimedOut(policy.Timeout, err))
	}
	return answer, err
}

// failedTry returns the command that brings the failure of a try to its key.
func failedTry(head []byte, failure error) []byte {
	head = slices.Clip(head)
	busy, isBusy := errors.AsType[*taskcall.BusyError](failure)
	if isBusy {
		head = fmt.Appendf(head, `,"retry_after":%d`, busy.Pause)
	}
	if errors.Is(failure, taskcall.ErrNoPermit) {
		return question.Failed(append(head, crowdedField...), failure)
	}
	refused := !isBusy && question.IsRefusal(failure)
	lacking := errors.Is(failure, ringcore.ErrNotSupported) // the node has already waited for an upgrade
	if !refused && !lacking && !isPermanent(failure) {
		head = append(head, `,"temporary":true`...)
	}
	return question.TaskFailed(head, failure)
}

func isPermanent(err error) bool { return errors.Is(err, txstate.ErrPermanent) }

// skippedTime is zero outside a simulation.
func skippedTime(ctx context.Context) time.Duration {
	try, _ := taskcall.TryOf(ctx)
	if host, ok := try.(taskcall.Skipper); ok {
		return host.Skipped()
	}
	return 0
}

// spacing keeps the tries of each Group apart.
type spacing struct {
	mu      sync.Mutex
	free    map[string]time.Time // by group: when its next try may begin
	sweepAt int                  // the size of free at which its past entries are deleted
}

// reserve returns how long a try must wait. It reserves nothing if that is over maxGapWait.
func (s *spacing) reserve(group []byte, gap time.Duration, now time.Time) time.Duration {
	if gap <= 0 {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.free) >= s.sweepAt {
		maps.DeleteFunc(s.free, func(_ string, free time.Time) bool { return free.Before(now) })
		s.sweepAt = 2*len(s.free) + 64
	}
	wait := max(s.free[string(group)].Sub(now), 0)
	if wait <= maxGapWait {
		s.free[string(group)] = now.Add(wait + gap)
	}
	return wait
}

package typed

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
	"github.com/ringcore/ringcore/internal/services/question"
	"github.com/ringcore/ringcore/internal/services/taskcall"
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

	// Group and Gap limit the rate of tries. On each node, tries with the same Group start at least Gap apart, even if
	// many are waiting. A try that would have to wait more than a second for this does not run, and its outcome has
	// Tried.Crowded set.
	Group string        `json:"group,omitempty"`
	Gap   time.Duration `json:"gap,omitzero"`

	// Patience is how long the try may stay queued behind the task's Limit. Zero means no time limit. If the time runs
	// out, the try does not run, and Tried.LackedPermit reports true.
	Patience time.Duration `json:"-"`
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

// A try is an asked task with tryField in the head of its answer. Any other head ends with the quote of its tag.
const (
	tryField = `,"try":`
	tryEnd   = "} "

	// patienceMark and Try.Patience follow Try.Group. Release 7 would warn of a field of its own.
	patienceMark = " patience="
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
	t.Group = t.group()
	if t.Patience > 0 {
		t.Group += patienceMark + t.Patience.Round(time.Millisecond).String()
	}
	described, err := json.Marshal(t)
	if err != nil {
		return err
	}
	head = question.WithAnyCodec(slices.Concat(head, []byte(tryField), described))
	return startTask(tx, header.Envelope{Name: []byte(tag), Head: head}, t.ID, withName(t.Task, args))
}

// group returns Group as the caller of Ask has set it.
func (t Try) group() string {
	group, _, _ := strings.Cut(t.Group, patienceMark)
	return group
}

// patienceOf returns the Patience of a try, without decoding all of it.
func patienceOf(e header.Envelope) time.Duration {
	_, rest, found := bytes.Cut(e.Head, []byte(patienceMark))
	if !found {
		return 0
	}
	text, _, _ := bytes.Cut(rest, []byte(`"`))
	patience, _ := time.ParseDuration(string(text)) // else the mark is a part of a name
	return patience
}

// Next returns the next try and the pause before it, according to the Retry policy that the task has in m. It
// returns nil if the task has succeeded or has failed permanently.
func (t *Tried) Next(m Methods, now time.Time) (*Try, time.Duration) {
	next := t.Try
	next.Group = next.group()
	if t.LackedPermit() {
		return &next, 0
	}
	if t.Crowded {
		return &next, maxGapWait
	}
	if !t.Temporary {
		return nil, 0
	}
	var policy taskcall.Policy
	if f := m.named(task, []byte(next.Task)); f != nil {
		policy = f.policy
	}
	var failure error = t.Problem
	if t.RetryAfter != nil {
		failure = RetryAfter(failure, *t.RetryAfter)
	}
	again := policy.Retry.After(failure, max(next.Attempt, 1), now.Sub(next.First))
	if again == nil {
		return nil, 0
	}
	if !again.Free {
		next.Attempt++
	}
	return &next, again.Pause
}

func isTry(e header.Envelope) bool { return bytes.HasSuffix(e.Head, []byte(tryEnd)) }

// policyOfTry has the node give up after any error. runTry applies the exact Timeout.
func policyOfTry(p taskcall.Policy, e header.Envelope) taskcall.Policy {
	if p.Limit.Set() {
		p.Patience = patienceOf(e)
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

func (f *Method) runTry(ctx context.Context, run Run, e header.Envelope, args []byte) ([]byte, error) {
	var try Try
	_, described, _ := bytes.Cut(e.Head, []byte(tryField))
	if err := jsoncodec.Unmarshal(bytes.TrimSpace(described), &try); err != nil {
		return nil, Permanent(err)
	}
	wait := f.spacing.reserve(try.group(), try.Gap, time.Now().Add(skippedTime(ctx)))
	if wait > maxGapWait {
		return question.Failed(slices.Concat(e.Head, []byte(crowdedField)), errCrowded), nil
	}
	if host, isTask := taskcall.TryOf(ctx); isTask && wait > 0 {
		host.Postpone(wait)
	}
	if wait > 0 && !system.Sleep(ctx, wait) {
		return nil, ctx.Err()
	}
	run.Attempt = try.Attempt
	answer, err := f.runWithTimeout(ctx, run, e, args)
	_, busy := errors.AsType[*taskcall.BusyError](err)
	if errors.Is(err, ringcore.ErrNotSupported) && !isPermanent(err) && !busy {
		return nil, errors.New(err.Error()) // else the node would repeat the try, as for a task that a release lacks
	}
	return answer, err
}

func (f *Method) runWithTimeout(ctx context.Context, run Run, e header.Envelope, args []byte) ([]byte, error) {
	if f.policy.Timeout == 0 {
		return f.task(ctx, run, e, args)
	}
	limited, release := context.WithTimeout(ctx, f.policy.Timeout)
	defer release()
	answer, err := f.task(limited, run, e, args)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		err = fmt.Errorf("the try has reached its Timeout of %s: %w", f.policy.Timeout, err)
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

// isPermanent looks for the unexported type that Permanent wraps an error in.
func isPermanent(err error) bool {
	return errors.As(err, reflect.New(reflect.TypeOf(Permanent(err))).Interface())
}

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
func (s *spacing) reserve(group string, gap time.Duration, now time.Time) time.Duration {
	if gap <= 0 {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.free) >= s.sweepAt {
		maps.DeleteFunc(s.free, func(_ string, free time.Time) bool { return free.Before(now) })
		s.sweepAt = 2*len(s.free) + 64
	}
	wait := max(s.free[group].Sub(now), 0)
	if wait <= maxGapWait {
		s.free[group] = now.Add(wait + gap)
	}
	return wait
}

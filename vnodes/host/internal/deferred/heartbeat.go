package deferred

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// silenceError is the cause with which the context of a try is cancelled when it misses its Heartbeat. It matches
// neither context.Canceled, which stands for an interruption and costs no try, nor context.DeadlineExceeded, which
// stands for the Timeout.
type silenceError struct {
	heartbeat time.Duration
	note      string // the note that the try has passed to its last Beat
}

func (e *silenceError) Error() string {
	text := fmt.Sprintf("the try has not called typed.Beat within its Heartbeat of %v", e.heartbeat)
	if e.note != "" {
		text += fmt.Sprintf(", and its last note was %q", e.note)
	}
	return text
}

// Beat implements taskcall.Try.
func (t *taskTry) Beat(note string) { t.entry.Pulse.Beat(note) }

func (t *taskTry) cancelSilent(note string) {
	t.cancel(&silenceError{heartbeat: t.policy.Heartbeat, note: note})
}

// blameSilence returns the error to record for a try whose function has returned err. If the try was cancelled for a
// missed heartbeat, err is most likely just the result of that, and only its text is kept. Otherwise a RetryAfter in
// err would keep the try from being counted, and a task that always hangs would never run out of tries. A permanent
// error is returned unchanged.
func (t *taskTry) blameSilence(err error) error {
	silence, silent := errors.AsType[*silenceError](context.Cause(t.ctx))
	switch {
	case !silent || err == nil || t.isFinal(err):
		return err
	case errors.Is(err, silence):
		return errors.New(err.Error())
	}
	return fmt.Errorf("%w: %v", silence, err)
}

// OnCourse implements contain.Try. It reports that a long try needs no operator: it has sent a beat recently, or its
// Timeout or Heartbeat will end it if it hangs.
func (t *taskTry) OnCourse() bool {
	return t.policy.Timeout > 0 || t.policy.Heartbeat > 0 || t.entry.Pulse.Beats(contain.LongTask)
}

// Places implements contain.Try.
func (t *taskTry) Places() contain.Places {
	switch t.class.Scope {
	case tasks.Node:
		return contain.Places{OnNode: t.class.AtOnce}
	case tasks.Cluster:
		return contain.Places{OnNode: t.policy.OnNode(), InGroup: t.policy.Limit.AtOnce, Group: t.group}
	}
	return contain.Places{}
}

package workflow_test

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file has what the random programs need for the options of a call.

var (
	// stalling hangs in its first try, so it succeeds only if its call has a Retry, and a Timeout or a Heartbeat.
	stalling = intTask{Service: "flows", Name: "stalling", Retry: typed.Retry{Tries: 1}}
	// relapsing needs so many tries that its pauses add up to days, unless its call has a Factor of 1.
	relapsing = intTask{Service: "flows", Name: "relapsing", Retry: typed.Retry{For: typed.Forever, MaxPause: year}}
	// unserved has no worker, and doomed fails each time.
	unserved = intTask{Service: "flows", Name: "unserved"}
	doomed   = intTask{Service: "flows", Name: "doomed", Retry: typed.Retry{For: typed.Forever}}
)

func optionParts() []workflow.Part {
	return []workflow.Part{stalling.By(atFirst(hangs)), relapsing.By(onRelapsing), unserved.Remote(), doomed.By(alwaysFails)}
}

func onRelapsing(_ context.Context, run typed.Run, n int) (int, error) {
	if run.Attempt < 24 {
		return 0, errNotYet
	}
	return n, nil
}

// drawnDouble is the task double, in two of three cases with options that must not change its result.
func (op operation) drawnDouble() intTask {
	return double.With([...]options{
		{},
		{Within: year},
		{Timeout: time.Minute, Retry: typed.Retry{For: typed.Forever, FirstPause: 100 * time.Millisecond}},
	}[(op.N+op.Run)%3])
}

// runWithOptions returns op.N if all goes well.
func (op operation) runWithOptions(w *workflow.Run, i int) (int, error) {
	brief := time.Duration(op.N) * 700 * time.Millisecond
	do := func(task intTask) (int, error) {
		if i%2 == 0 {
			return workflow.Do(w, task, op.stamp(op.N)).Wait()
		}
		outcomes, err := workflow.Each(w, task, []int{op.stamp(op.N), op.stamp(op.N)}, workflow.Pace{AtOnce: 1 + i/2%2})
		if outcomes[0].Err == nil && outcomes[1].Err == nil {
			return outcomes[1].Value, err
		}
		return 0, errors.Join(err, outcomes[0].Err, outcomes[1].Err)
	}
	succeed := func(task intTask) (int, error) {
		n, err := do(task)
		return op.unstamp(w, n, err)
	}
	began := w.Now()
	var err error
	switch op.N % 7 {
	case 0:
		_, err = do(doomed.With(options{Timeout: -brief}))
		return op.N, matches(err, ringcore.ErrBadRequest)
	case 1:
		return succeed(stalling.With(options{Timeout: brief, Retry: typed.Retry{For: typed.Forever}}))
	case 2:
		return succeed(stalling.With(options{Heartbeat: brief, Retry: typed.Retry{For: typed.Forever}}))
	case 3:
		return succeed(relapsing.With(options{Retry: typed.Retry{FirstPause: 50 * time.Millisecond, Factor: 1}}))
	case 4:
		_, err = do(unserved.With(options{Within: brief}))
	case 5:
		_, err = do(doomed.With(options{Within: brief}))
	case 6:
		err = workflow.Do(w, endless.With(options{Within: brief}), none{}).Err()
	}
	if err := matches(err, typed.ErrExpired); err != nil {
		return 0, err
	}
	if w.Now().Sub(began) < brief {
		return 0, errors.New("the task has expired early")
	}
	return op.N, nil
}

// isOfIntendedFailure reports whether a warning is about a batch of runWithOptions that is meant to fail, for good or at first.
func isOfIntendedFailure(warning string) bool {
	has := func(text string) bool { return strings.Contains(warning, text) }
	expired := has("ran out of tries") && (has("(each unserved)") || has("(each doomed)"))
	relapsed := has("has had only failures") && has("(each relapsing)")
	return expired || relapsed
}

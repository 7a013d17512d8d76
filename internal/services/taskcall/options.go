package taskcall

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// OptionsCapability says that all members obey the Options of a call.
const OptionsCapability = "task-options"

// ErrNoOptions refuses a call with Options while a member would not obey them.
var ErrNoOptions = wire.Errorf(wire.NotSupported,
	"a task's With needs the capability %s: upgrade all members, or restart them without --hold, and see ringcore cluster capabilities", OptionsCapability)

// ErrExpired is typed.ErrExpired. Its status makes it a failure and no refusal, so a run that it ends can be retried.
var ErrExpired error = &wire.DeclaredError{Code: "task_expired", Status: 504}

// Expired returns the failure of a task that has not succeeded within its time. lastError may be empty.
func Expired(within time.Duration, lastError string) error {
	err := fmt.Errorf("%w: the task has not succeeded within %v", ErrExpired, within)
	if lastError != "" {
		err = fmt.Errorf("%w, and its last error was: %s", err, lastError)
	}
	return permanentError{err}
}

// Options is the typed.TaskOptions of one call, as its task stores them.
type Options struct {
	Timeout, Heartbeat, Within time.Duration
	Retry                      Retry

	Deadline time.Time // when Within ends; zero without that
}

// Encode returns the field of header.Options. A later release may append numbers.
//
//	varints: timeout | heartbeat | within | deadline in µs, or 0 | tries | for | max pause | first pause | the bits of factor
func (o *Options) Encode() []byte {
	var deadline int64
	if !o.Deadline.IsZero() {
		deadline = o.Deadline.Add(time.Microsecond - 1).UnixMicro() // never early
	}
	r := &o.Retry
	var b []byte
	for _, n := range [...]int64{
		int64(o.Timeout), int64(o.Heartbeat), int64(o.Within), deadline,
		int64(r.Tries), int64(r.For), int64(r.MaxPause), int64(r.FirstPause), int64(math.Float64bits(r.Factor)),
	} {
		b = binary.AppendVarint(b, n)
	}
	return b
}

// ParseOptions undoes Encode. The numbers that b lacks are zero.
func ParseOptions(b []byte) Options {
	next := func() int64 {
		n, size := binary.Varint(b)
		b = b[max(size, 0):]
		return n
	}
	o := Options{Timeout: time.Duration(next()), Heartbeat: time.Duration(next()), Within: time.Duration(next())}
	if deadline := next(); deadline != 0 {
		o.Deadline = time.UnixMicro(deadline)
	}
	o.Retry = Retry{Tries: int(next()), For: time.Duration(next()), MaxPause: time.Duration(next()), FirstPause: time.Duration(next())}
	o.Retry.Factor = math.Float64frombits(uint64(next()))
	return o
}

// Check fails with a bad call if the options of a task are out of range, or contradict each other.
func (o *Options) Check(task string, atMostOnce bool) error {
	alone := Policy{Name: task, Timeout: o.Timeout, Heartbeat: o.Heartbeat, Retry: o.Retry, AtMostOnce: atMostOnce}
	err := alone.Check()
	switch {
	case o.Within < 0:
		err = fmt.Errorf("the task %q has a negative Within, %v: give it more time, or leave it zero for no limit", task, o.Within)
	case math.IsInf(o.Retry.Factor, 1):
		err = fmt.Errorf("the task %q has an infinite Retry.Factor: choose 1 for equal pauses, or a larger number", task)
	case err == nil:
		return nil
	}
	return BadCall(wire.Errorf(wire.BadRequest, "bad options in With: %v", err))
}

// With returns the policy of a call with those options. Their zero fields keep the declared values.
//
// It cannot fail, since a deploy may change the declaration under a stored call. Where the two contradict each other, the call
// wins.
func (p Policy) With(o *Options) Policy {
	p.Timeout = cmp.Or(o.Timeout, p.Timeout)
	p.Heartbeat = cmp.Or(o.Heartbeat, p.Heartbeat)
	p.Retry = p.Retry.with(o.Retry)
	p.RetriesAtLimit = p.RetriesAtLimit || o.Timeout > 0 || o.Heartbeat > 0 || o.Retry.For > 0 || o.Within > 0
	return p
}

func (r Retry) with(call Retry) Retry {
	if call.For == Forever {
		r.Tries = 0
	}
	if r.MaxPause != 0 {
		r.MaxPause = max(r.MaxPause, call.FirstPause)
	}
	return Retry{
		Tries: cmp.Or(call.Tries, r.Tries), For: cmp.Or(call.For, r.For), MaxPause: cmp.Or(call.MaxPause, r.MaxPause),
		FirstPause: cmp.Or(call.FirstPause, r.FirstPause), Factor: cmp.Or(call.Factor, r.Factor),
	}
}

// BadCall marks why a task cannot start with its options or its queue. Those often come from data, so the error is permanent,
// and fails a workflow's step where a mistake in the code would hold the run.
func BadCall(why error) error { return badCallError{permanentError{why}} }

// IsBadCall reports whether err is from BadCall.
func IsBadCall(err error) bool {
	_, is := errors.AsType[badCallError](err)
	return is
}

type badCallError struct{ permanentError }

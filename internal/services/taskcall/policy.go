package taskcall

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/txstate"
)

const (
	defaultTries      = 10
	defaultFirstPause = time.Second
	defaultFactor     = 2
	defaultMaxPause   = 5 * time.Minute

	maxTries  = math.MaxUint8 // a record counts no further
	maxAtOnce = 1 << 16

	// minPause keeps a task that always fails from filling its partition's log.
	minPause = 10 * time.Millisecond
	// longestPause ends well before Forever does, so that no pause makes such a task run out of time.
	longestPause = Forever / 2
	// patience is the longest pause that another system can ask for. Without Retry.For it is also for how long such
	// pauses cost no try.
	patience = 24 * time.Hour
	// maxBusyJitter is the most that is added to a pause that another system has asked for.
	maxBusyJitter = 10 * time.Second
)

// Forever is typed.Forever: 146 years, which can be added to any age without an overflow.
const Forever time.Duration = 1 << 62

// MinWorkerTimeout is also the default.
const MinWorkerTimeout = 30 * time.Second

// Policy is how the tasks of one declaration run. It is not stored, so a new one also holds for those that wait, but for
// the Options of their calls. The zero value is the default.
type Policy struct {
	Name    string
	Timeout time.Duration
	Retry   Retry
	AtOnce  int
	Limit   Limit
	Grouped bool // the task has a LimitPer
	Remote  bool // its function runs on a worker

	AtMostOnce bool
	// Heartbeat is for how long a try may be silent; any time if zero.
	Heartbeat time.Duration
	// WorkerTimeout is for how long a worker may be silent; MinWorkerTimeout if zero.
	WorkerTimeout time.Duration
	// RetriesAtLimit says that the node's task limit costs one try. Otherwise it ends the task.
	RetriesAtLimit bool
	// Patience is how long a batch's try waits for its Limit, before it fails with ErrNoPermit; any time if zero.
	Patience time.Duration
	Formerly *[]string // the task's earlier names; a pointer keeps Policy comparable
}

// FormerNames returns the names that the task has had before.
func (p *Policy) FormerNames() []string {
	if p.Formerly == nil {
		return nil
	}
	return *p.Formerly
}

// Declarer is a vnode whose tasks have policies.
type Declarer interface {
	// TaskPolicy fails if the vnode lacks the task. It runs none of an author's code.
	TaskPolicy(task []byte) (Policy, error)
	TaskPolicies() []Policy
	// TaskGroup runs the function of the task's LimitPer, which is an author's code.
	TaskGroup(key string, task []byte) (string, error)
}

// Check fails if a field is out of range.
func (p *Policy) Check() error {
	switch {
	case p.Timeout < 0 || p.Heartbeat < 0 || p.Retry.For < 0 || p.Retry.MaxPause < 0:
		return fmt.Errorf("the task %q has a negative Timeout, Heartbeat, Retry.For or Retry.MaxPause: leave it zero for the default", p.Name)
	case p.WorkerTimeout != 0 && p.WorkerTimeout < MinWorkerTimeout:
		return fmt.Errorf("the task %q has a WorkerTimeout of %v, within which a change of leader could cancel its tries: "+
			"choose at least %v, or leave it zero for that default", p.Name, p.WorkerTimeout, MinWorkerTimeout)
	case p.Retry.Tries < 0 || p.Retry.Tries > maxTries:
		return fmt.Errorf("the task %q has Retry.Tries %d: choose 1 to %d, or set only Retry.For", p.Name, p.Retry.Tries, maxTries)
	case p.Retry.For == Forever && p.Retry.Tries > 0:
		return fmt.Errorf("the task %q has both Retry.Tries and Retry.For: typed.Forever, which never runs out of tries: remove one of them", p.Name)
	case p.AtMostOnce && p.Retry != Retry{}:
		return fmt.Errorf("the task %q has both AtMostOnce and Retry, and is never tried again: remove one of them", p.Name)
	case p.AtOnce < 0 || p.AtOnce > maxAtOnce:
		return fmt.Errorf("the task %q has AtOnce %d: choose 1 to %d", p.Name, p.AtOnce, maxAtOnce)
	}
	return cmp.Or(p.checkPauses(), p.checkLimit())
}

func (p *Policy) checkPauses() error {
	r := p.Retry
	switch {
	case r.FirstPause < 0:
		return fmt.Errorf("the task %q has a negative Retry.FirstPause: leave it zero for %v", p.Name, defaultFirstPause)
	case r.MaxPause > 0 && r.FirstPause > r.MaxPause:
		return fmt.Errorf("the task %q has a Retry.FirstPause of %v, which is longer than its Retry.MaxPause of %v: raise that, or leave it zero",
			p.Name, r.FirstPause, r.MaxPause)
	case r.Factor != 0 && r.Factor < 1, math.IsNaN(r.Factor):
		return fmt.Errorf("the task %q has Retry.Factor %v, but pauses cannot shrink: choose 1 for equal pauses, or more", p.Name, r.Factor)
	}
	return nil
}

// After is Retry.After, unless the task runs at most once.
func (p *Policy) After(failure error, attempt int, age time.Duration) *Again {
	if p.AtMostOnce {
		return nil
	}
	return p.Retry.After(failure, attempt, age)
}

// CutShort returns the failure of a try that was stopped while its function ran. If the task runs at most once, nobody
// will find out how far that has come.
func (p *Policy) CutShort(why error) error {
	if !p.AtMostOnce {
		return why
	}
	return fmt.Errorf("the task %w, and is not repeated: %v", ErrMayHaveRun, why)
}

// TimedOut returns the failure of a function that has returned err after its Timeout.
func TimedOut(timeout time.Duration, err error) error {
	return fmt.Errorf("the try has reached its Timeout of %s: %w", timeout, err)
}

// Retry is typed.Retry.
type Retry txstate.TaskRetry

// Again says when a task that has failed is tried again.
type Again struct {
	Pause time.Duration
	Free  bool // the failure does not count as a try
}

// After returns what follows the failure of an attempt, of a task that was started age ago; nil if it has failed for good.
func (r Retry) After(failure error, attempt int, age time.Duration) *Again {
	backoff := r.pauseAfter(attempt)
	busy, isBusy := errors.AsType[*BusyError](failure)
	if isBusy { // such failures do not raise attempt
		left := cmp.Or(r.For, patience) - age
		backoff = max(backoff, min(age/4, left))
	}
	next := Again{Pause: min(backoff, r.maxPause())}
	// Tasks that have failed together must not come back together. Jitter shortens the pause, so MaxPause and For hold.
	jitter := -system.Below(next.Pause/4 + 1)
	if isBusy {
		next.Free = age < cmp.Or(r.For, patience)
		if busy.Pause > 0 {
			next.Pause = min(busy.Pause, patience)
			jitter = system.Below(min(next.Pause/4, maxBusyJitter) + 1) // never earlier than the other system wishes
		}
	}
	next.Pause = max(next.Pause, minPause)
	tooLate := r.For > 0 && age+next.Pause > r.For
	if tooLate || !next.Free && attempt >= r.tries() {
		return nil
	}
	if r.For > 0 {
		jitter = min(jitter, r.For-age-next.Pause)
	}
	next.Pause = max(next.Pause+jitter, minPause)
	return &next
}

// pauseAfter returns the pause that follows an attempt, before MaxPause and jitter.
func (r Retry) pauseAfter(attempt int) time.Duration {
	growth := math.Pow(cmp.Or(r.Factor, defaultFactor), float64(attempt-1))
	pause := float64(cmp.Or(r.FirstPause, defaultFirstPause)) * growth
	return time.Duration(min(pause, float64(longestPause)))
}

func (r Retry) maxPause() time.Duration {
	return cmp.Or(r.MaxPause, max(defaultMaxPause, r.FirstPause))
}

func (r Retry) tries() int {
	if r.For > 0 {
		return cmp.Or(r.Tries, math.MaxInt)
	}
	return cmp.Or(r.Tries, defaultTries)
}

// BusyError is the error of typed.RetryAfter.
type BusyError struct {
	Err   error
	Pause time.Duration
}

func (e *BusyError) Error() string { return e.Err.Error() }

func (e *BusyError) Unwrap() error { return e.Err }

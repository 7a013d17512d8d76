package deployment

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// longestStall is how long the standby may import nothing while the primary takes writes.
const longestStall = 15 * time.Second

// load calls a cluster about 20 times a second, and watches its standby. A wrong answer fails the test. So does a
// failed call or a stalled standby, unless it has begun before the end of a disturbance.
type load struct {
	s                *site
	primary, standby *client
	cancel           context.CancelFunc
	callers          sync.WaitGroup

	calmSince       atomic.Pointer[time.Time] // nil during a disturbance
	calls, failures atomic.Int64

	// Each of these belongs to one caller until stop.
	confirmed        [2][]string
	counter, unknown int // the last reply, and the increments that may have run without one
	stall            time.Duration
}

func startLoad(s *site) *load {
	l := &load{s: s, primary: newClient(s, s.platform, true), standby: newClient(s, s.standby, true)}
	fresh := newClient(s, s.platform, false)
	s.Await("the policy to admit the clients", func() error {
		_, err := fresh.get("/readyz")
		return err
	})
	l.calm()
	var ctx context.Context
	ctx, l.cancel = context.WithCancel(s.t.Context())
	s.t.Cleanup(l.callers.Wait)
	l.callers.Go(func() { l.signUps(ctx, l.primary, 0) })
	l.callers.Go(func() { l.signUps(ctx, fresh, 1) })
	l.callers.Go(func() { l.count(ctx) })
	l.callers.Go(func() { l.watchStandby(ctx) })
	return l
}

func (l *load) disturb() { l.calmSince.Store(nil) }
func (l *load) calm()    { l.calmSince.Store(new(time.Now())) }

func (l *load) calmAt(began time.Time) bool {
	since := l.calmSince.Load()
	return since != nil && began.After(*since) && l.s.t.Context().Err() == nil
}

func (l *load) errorf(format string, args ...any) {
	l.s.Logf("FAULT: "+format, args...)
	l.s.t.Fail()
}

// call reports whether do has succeeded.
func (l *load) call(what string, do func() error) bool {
	began := time.Now()
	err := do()
	l.calls.Add(1)
	if err == nil {
		return true
	}
	l.failures.Add(1)
	if errors.Is(err, errNotFound) || l.calmAt(began) {
		l.errorf("%s, after %s: %v", what, time.Since(began).Round(time.Millisecond), err)
	}
	return false
}

// signUps starts and confirms runs, and reads earlier ones.
func (l *load) signUps(ctx context.Context, c *client, caller int) {
	for i := 0; ctx.Err() == nil; i++ {
		system.Sleep(ctx, 400*time.Millisecond)
		if earlier := l.confirmed[caller]; len(earlier) > 0 {
			l.call("result", func() error {
				_, err := c.result(earlier[rand.N(len(earlier))])
				return err
			})
		}
		user := fmt.Sprintf("user-%d-%d", caller, i)
		started := l.call("signup", func() error {
			if l.s.Addr(publicPort) == "" { // under the released files
				return c.post("/v1/services/shop/signup/"+user, `{"email":"ann@example.com"}`)
			}
			return c.signUp(user)
		})
		if !started {
			continue
		}
		confirmed := l.call("confirm", func() error { return c.post("/v1/services/shop/confirm/"+user, "{}") })
		if confirmed {
			l.confirmed[caller] = append(l.confirmed[caller], user)
		}
	}
}

func (l *load) count(ctx context.Context) {
	for ; ctx.Err() == nil; system.Sleep(ctx, 200*time.Millisecond) {
		l.call("INCR", func() error {
			got, err := l.primary.increment()
			if err != nil {
				l.unknown++
				return err
			}
			skipped := got - l.counter - 1
			if skipped < 0 || skipped > l.unknown {
				l.errorf("the counter goes from %d to %d, with %d calls in doubt", l.counter, got, l.unknown)
			}
			l.unknown -= skipped
			l.counter = got
			return nil
		})
	}
}

func (l *load) watchStandby(ctx context.Context) {
	highest, advanced := 0, time.Now()
	for ; ctx.Err() == nil; system.Sleep(ctx, time.Second) {
		got, _ := l.standby.counter() // an error is no progress
		if got > highest || !l.calmAt(advanced) {
			highest = max(highest, got)
			advanced = time.Now()
		}
		stall := time.Since(advanced).Round(time.Second)
		if stall > longestStall && l.stall <= longestStall {
			l.errorf("the standby has imported nothing for %s", stall)
		}
		l.stall = max(l.stall, stall)
	}
}

func (l *load) stop() {
	l.cancel()
	l.callers.Wait()
	l.s.Logf("%d of %d calls failed; the standby stood still for at most %s", l.failures.Load(), l.calls.Load(), l.stall)
}

// verify checks that a cluster has the counter, and has completed each confirmed run.
func (l *load) verify(c *client) {
	c.trusted.CloseIdleConnections() // they may lead to a machine that was lost
	if got, err := c.counter(); err != nil || got != l.counter {
		l.errorf("the counter is %d, want %d: %v", got, l.counter, err)
	}
	for _, users := range l.confirmed {
		for _, user := range users {
			l.s.Await("the run of "+user, func() error {
				result, err := c.result(user)
				must(l.s.t, err)
				return mentions(result, `"confirmed"`)
			})
		}
	}
}

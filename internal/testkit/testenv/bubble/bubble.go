package bubble

import (
	"cmp"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// DefaultLimit is the virtual time that a test may take. An idle cluster gets there in a few seconds.
const DefaultLimit = 10 * time.Minute

// NoLimit lets a test take any virtual time. A wait of DefaultLimit in one place is then reported on stderr.
const NoLimit = time.Duration(-1)

// Options change how a test is run.
type Options struct {
	Start time.Time     // of the clock; that of synctest if zero
	Limit time.Duration // DefaultLimit if zero
}

// watchdogs maps the *testing.T of each running bubble to its *watchdog.
var watchdogs sync.Map

// Run is synctest.Test with a limit.
func Run(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	RunWith(t, Options{}, f)
}

// RunWith is Run with options.
func RunWith(t *testing.T, o Options, f func(t *testing.T)) {
	t.Helper()
	dog := startWatchdog(t, cmp.Or(o.Limit, DefaultLimit))
	defer dog.stop()
	synctest.Test(t, func(t *testing.T) {
		t.Helper()
		if !o.Start.IsZero() {
			time.Sleep(time.Until(o.Start))
		}
		watchdogs.Store(t, dog)
		t.Cleanup(func() { watchdogs.Delete(t) })
		dog.enter(t)
		f(t)
	})
}

// SetLimit changes the limit of a test that runs in a bubble. It counts from the test's start.
func SetLimit(t testing.TB, limit time.Duration) {
	t.Helper()
	watchdogOf(t).limit.Store(int64(limit))
}

// SetTimeline gives a test that runs in a bubble a timeline for the report of a hang. The function may be called
// from outside the bubble.
func SetTimeline(t testing.TB, timeline func() string) {
	t.Helper()
	watchdogOf(t).timeline.Store(&timeline)
}

func watchdogOf(t testing.TB) *watchdog {
	t.Helper()
	dog, ok := watchdogs.Load(t)
	if !ok {
		t.Fatal("this testing.T is not that of a bubble: use the one that Run passes to the test")
	}
	return dog.(*watchdog)
}

package pressure

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

const limit = 16 << 20

// filled returns a valve whose memtables have that multiple of their limit.
func filled(size float64) *Valve {
	used := new(atomic.Int64)
	used.Store(int64(size * limit))
	return NewValve(limit, used)
}

// A flush takes a minute without warning. A writer that takes all it can never stops, and never fills the memory.
func TestTheRoomOutlastsAFlush(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		v := filled(1)
		defer v.Flushing()()
		time.Sleep(time.Second)
		var b Bucket
		last := time.Now()
		for end := last.Add(time.Minute); time.Now().Before(end); {
			if time.Since(last) > time.Second || v.Level() == 1 {
				t.Fatalf("level %.2f, and the last write was %v ago", v.Level(), time.Since(last))
			}
			wait := b.Wait(v.Share(), time.Now())
			if wait == 0 {
				b.Charge(1000)
				v.used.Add(1000)
				last = time.Now()
			}
			time.Sleep(wait)
		}
	})
}

func TestFailingFlushesOpenTheValve(t *testing.T) {
	v := filled(1.5)
	if v.Open() || !v.Full() || v.Share() != 0 {
		t.Error("full memtables take writes")
	}
	v.SetFailing(true)
	if !v.Open() || v.Full() || v.Share() != Unlimited {
		t.Error("overload hides the storage's error")
	}
}

func TestAStopEndsTheWaitForADiskThatNeverFlushes(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		v := filled(1.45)
		began := time.Now()
		time.AfterFunc(time.Minute, v.EndWaits)
		admitted := v.AwaitBulk(t.Context(), 1000)
		took := time.Since(began)
		if admitted || took < time.Minute || took > time.Minute+Recheck {
			t.Errorf("admitted: %v, after %v", admitted, took)
		}
	})
}

func TestASilentPeerLimitsNothing(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		v := filled(0)
		v.Hear(Report{Node: "a", Share: 5})
		if v.Open() || v.ShareOf("a") != 5 || v.ShareOf("b") != Unlimited {
			t.Error("the report was not taken")
		}
		time.Sleep(reportLasts)
		v.Tick()
		if !v.Open() || v.ShareOf("a") != Unlimited {
			t.Error("the report still counts")
		}
	})
}

// An import goes as fast as its writes are applied. A log that is stuck slows it down for two ticks.
func TestBulkCommandsWaitOnlyForWhatIsLogged(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		const chunk = 256 << 10
		v := filled(1)
		var log, stuck Logged
		wantAtOnce := func(want bool) {
			t.Helper()
			all := true
			for range 100 {
				all = v.TakeBulkCommand(Unlimited, chunk, true) && all
				v.SetLogged(&log, chunk)
				v.SetLogged(&log, 0)
			}
			if all != want {
				t.Errorf("all chunks have gone at once: %v", all)
			}
		}
		wantAtOnce(true)
		v.SetLogged(&stuck, limit)
		v.Tick()
		wantAtOnce(false)
		v.Tick()
		wantAtOnce(true)
		v.SetLogged(&stuck, limit/2)
		wantAtOnce(false)
	})
}

// A write that is worth ten seconds of the rate stops no other, and is paid for all the same.
func TestALargeWriteStopsNoOther(t *testing.T) {
	const rate, small, seconds = 50_000, 1000, 30
	var b Bucket
	now := time.Now()
	b.Wait(rate, now)
	written := 10 * rate
	b.Lend(written)
	for last, end := now, now.Add(seconds*time.Second); now.Before(end); {
		wait := b.Wait(rate, now)
		if wait == 0 {
			b.Lend(small)
			written += small
			last = now
		}
		now = now.Add(wait)
		if now.Sub(last) > time.Second {
			t.Fatal("no write for a second")
		}
	}
	if written > (seconds+1)*rate {
		t.Errorf("%d bytes in %d s", written, seconds)
	}
}

// Writers that take all they can must not use up the room early in a flush of the usual length.
func TestWritesGoOnUntilAFlushEnds(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		const seconds = 5
		v := filled(paceFrom + 0.01)
		ended := v.Flushing()
		time.Sleep(seconds * time.Second)
		ended()
		defer v.Flushing()()
		for range seconds * time.Second / Recheck {
			v.used.Add(int64(v.Share().earns(Recheck)))
			time.Sleep(Recheck)
		}
		even := Rate((closedAt - paceFrom) * limit / seconds)
		if v.Share() < even/6 {
			t.Errorf("the rate has fallen to %.2f of an even one", v.Share()/even)
		}
	})
}

func TestBulkCommandsSlowDownBeforeWhatIsLoggedTakesTheRoom(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		const chunk = 256 << 10
		v := filled(paceFrom - 0.01)
		var log Logged
		logged := 0
		for range time.Second / Recheck {
			if v.TakeBulkCommand(v.Share(), chunk, true) {
				logged += chunk
				v.SetLogged(&log, logged)
			}
			time.Sleep(Recheck)
		}
		if part := float64(logged) / limit / (closedAt - paceFrom); part > 0.3 {
			t.Errorf("an import has taken %.2f of the callers' room", part)
		}
	})
}

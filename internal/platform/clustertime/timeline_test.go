package clustertime

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func enabled() *Timeline {
	l := New(time.Now())
	l.EnableIf(func() bool { return true })
	return l
}

func TestStampsNeverGoBack(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		l := enabled()
		for _, by := range []time.Duration{-time.Hour, 30 * time.Minute, -50 * 365 * 24 * time.Hour, 50 * 365 * 24 * time.Hour, time.Hour} {
			before := l.Read()
			l.Step(by.Microseconds())
			time.Sleep(time.Second)
			r := l.Read()
			if r.Time.Sub(before.Time) != by+time.Second || r.Stamps().Sub(before.Stamps()) < 875*time.Millisecond {
				t.Errorf("a step of %v from %+v leads to %+v", by, before, r)
			}
			if off := r.TimeOf(r.Stamps()).Sub(r.Time); off < 0 || off > 2*time.Microsecond {
				t.Errorf("after a step of %v, TimeOf is off by %v", by, off)
			}
		}
		l.Step((-10 * time.Second).Microseconds())
		time.Sleep(80 * time.Second)
		if lead := l.Read().Lead(); lead != 0 {
			t.Errorf("a lead of %v is left", lead)
		}
	})
}

// A leader that took a leap for time that has passed would forget a command, and run its retry again.
func TestStampsAgoKnowsOfLeaps(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		l := enabled()
		sent := l.Read().Stamps()
		time.Sleep(time.Second)
		l.Step(time.Hour.Microseconds())
		l.Accept(time.Now().Add(2 * time.Hour))
		if then := l.StampsAgo(time.Second); then.After(sent) {
			t.Errorf("a second ago is %v after that moment", then.Sub(sent))
		}
		time.Sleep(time.Minute)
		if ago := l.Read().Stamps().Sub(l.StampsAgo(time.Second)); ago != time.Second {
			t.Errorf("a minute later, a second ago is %v ago", ago)
		}
	})
}

func TestAcceptNeedsTheCapabilityAndASoundStamp(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		l := New(time.Now())
		if l.Accept(time.Now().Add(time.Hour)) || l.Read().Lead() != 0 {
			t.Error("a lead without the capability")
		}
		l.EnableIf(func() bool { return true })
		l.Resume()
		if l.Accept(time.Now().Add(MaxLead+time.Hour)) || l.Read().Lead() != time.Hour {
			t.Errorf("a lead of %v", l.Read().Lead())
		}
	})
}

// Virtual time has no monotonic readings, so this runs in real time.
func TestTranslateKeepsTheDistanceFromNow(t *testing.T) {
	l, when := New(time.Now().Add(time.Hour)), time.Now().Add(time.Minute)
	if off := l.Translate(when).Sub(when.Round(0)); off < 30*time.Minute {
		t.Errorf("a time from time.Now has moved by %v", off)
	}
	if date := when.Round(0); !l.Translate(date).Equal(date) {
		t.Error("a date has moved")
	}
}

package taskcall

import (
	"errors"
	"io"
	"maps"
	"math"
	"slices"
	"testing"
	"time"
)

func TestBusyWithoutAPauseBacksOff(t *testing.T) {
	r := Retry{For: time.Hour}
	var age time.Duration
	tries := 0
	for next := new(Again); next != nil; next = r.After(&BusyError{Err: io.EOF}, 1, age) {
		age += next.Pause
		tries++
	}
	if tries > 60 || age < r.For-time.Second || age > r.For {
		t.Errorf("%d tries in %v", tries, age)
	}
}

func TestForeverNeverRunsOut(t *testing.T) {
	const year = 365 * 24 * time.Hour
	down := errors.New("down")
	for _, failure := range []error{down, &BusyError{Err: down}, &BusyError{Err: down, Pause: year}} {
		for _, age := range []time.Duration{-year, 0, 100 * year} {
			if next := (Retry{For: Forever}).After(failure, 256, age); next == nil || next.Pause < time.Minute || next.Pause > patience+maxBusyJitter {
				t.Errorf("at the age of %v, %#v is followed by %+v", age, failure, next)
			}
		}
	}
	if p := (Policy{Retry: Retry{For: Forever, Tries: 3}}); p.Check() == nil {
		t.Error("Forever passes with a limit of tries")
	}
}

func TestTasksThatFailedTogetherComeBackApart(t *testing.T) {
	const tasks = 10_000
	perSecond := make(map[time.Duration]int)
	for range tasks {
		var age time.Duration
		for attempt := 1; age < 15*time.Minute; attempt++ {
			age += Retry{For: Forever}.After(errors.New("down"), attempt, age).Pause
		}
		perSecond[age.Truncate(time.Second)]++
	}
	if most := slices.Max(slices.Collect(maps.Values(perSecond))); most > tasks/50 {
		t.Errorf("%d of %d tasks come back in one second", most, tasks)
	}
}

func TestPausesBeginAtFirstPauseAndGrowByFactor(t *testing.T) {
	for _, c := range []struct {
		retry   Retry
		attempt int
		want    time.Duration
	}{
		{Retry{}, 4, 8 * time.Second},
		{Retry{FirstPause: 100 * time.Millisecond}, 1, 100 * time.Millisecond},
		{Retry{FirstPause: 100 * time.Millisecond, Factor: 1.5}, 3, 225 * time.Millisecond},
		{Retry{FirstPause: time.Minute, Factor: 1}, 9, time.Minute},
		{Retry{FirstPause: time.Hour}, 2, time.Hour},
		{Retry{FirstPause: time.Hour, MaxPause: 3 * time.Hour}, 2, 2 * time.Hour},
		{Retry{FirstPause: time.Nanosecond}, 1, minPause},
		{Retry{Factor: math.Inf(1), For: Forever}, 255, defaultMaxPause},
		{Retry{MaxPause: time.Second / 2}, 1, time.Second / 2},
	} {
		p := Policy{Retry: c.retry}
		got := p.After(io.EOF, c.attempt, 0).Pause
		if err := p.Check(); err != nil || got > c.want || got < c.want*3/4 {
			t.Errorf("%+v pauses for %v after try %d (%v), want about %v", c.retry, got, c.attempt, err, c.want)
		}
	}
}

func TestImpossiblePausesAreRefused(t *testing.T) {
	for _, r := range []Retry{{FirstPause: -1}, {FirstPause: time.Hour, MaxPause: time.Minute}, {Factor: 0.5}, {Factor: -2}, {Factor: math.NaN()}} {
		if p := (Policy{Retry: r}); p.Check() == nil {
			t.Errorf("%+v is accepted", r)
		}
	}
}

func TestForeverOutlastsTheLongestPause(t *testing.T) {
	for _, r := range []Retry{{For: Forever, FirstPause: math.MaxInt64}, {For: Forever, MaxPause: Forever, Factor: 1e30}} {
		if next := r.After(errors.New("down"), 2, time.Hour); next == nil || next.Pause < 365*24*time.Hour {
			t.Errorf("%+v goes on with %+v", r, next)
		}
	}
}

package transfer

import (
	"testing"
	"time"
)

func TestSpeedFollowsAChangeOfRate(t *testing.T) {
	var s speedometer
	now := time.Now()
	s.add(now, 0)
	for _, rate := range []int64{1_000_000, 1000} {
		for range 15 {
			now = now.Add(time.Second)
			s.add(now, rate)
		}
		if got := s.read(now); got != rate {
			t.Errorf("speed %d, want %d", got, rate)
		}
	}
}

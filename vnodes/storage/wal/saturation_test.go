package wal

import (
	"testing"
	"time"
)

func TestOnlyAStreakOfHeavyCommitsSaturates(t *testing.T) {
	for name, c := range map[string]struct {
		commits, bytes int
		took, pause    time.Duration
		saturated      bool
	}{
		"a full disk":     {10, 1 << 20, time.Second / 3, 0, true},
		"a fast disk":     {1000, 1 << 20, 5 * time.Millisecond, 0, false},
		"a light load":    {10, 1000, time.Second / 3, 0, false},
		"one hang":        {1, 1 << 20, time.Minute, 0, false},
		"separate values": {10, 1 << 20, time.Second / 3, time.Second, false},
	} {
		var s streak
		now := time.Now()
		for range c.commits {
			s.add(c.bytes, now, now.Add(c.took))
			now = now.Add(c.took + c.pause)
		}
		if s.saturated.Load() != c.saturated {
			t.Errorf("%s: saturated is %v", name, s.saturated.Load())
		}
	}
}

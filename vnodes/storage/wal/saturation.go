package wal

import (
	"sync/atomic"
	"time"
)

// A commit of all groups that wait is heavy if it has heavyBytes and takes heavyTime.
const (
	heavyBytes = 64 << 10
	heavyTime  = 100 * time.Millisecond

	streakPause   = 250 * time.Millisecond // between heavy commits, which ends a streak
	streakCommits = 3
	streakTime    = time.Second
)

// streak is heavy commits that follow each other closely. A long one shows a disk that gets as many bytes as it can take.
// A disk that hangs has none, nor has one that is slow under a light load.
type streak struct {
	began, last time.Time
	commits     int
	saturated   atomic.Bool // see TakeSaturated; the other fields belong to the writer
}

// add accounts for a commit.
func (s *streak) add(bytes int, began, ended time.Time) {
	if bytes < heavyBytes || ended.Sub(began) < heavyTime {
		return
	}
	if began.Sub(s.last) > streakPause {
		s.began = began
		s.commits = 0
	}
	s.last = ended
	s.commits++
	if s.commits >= streakCommits && ended.Sub(s.began) >= streakTime {
		s.saturated.Store(true)
	}
}

// TakeSaturated reports whether the log has been given all that its disk takes, at some time since the last call.
func (l *Log) TakeSaturated() bool { return l.streak.saturated.Swap(false) }

package wal

import (
	"sync"
	"time"
)

// timePerByte is what a commit may take for its size, at 100 MB/s, without that counting as latency.
const timePerByte = 10 * time.Nanosecond

// CommitTimes sums up the latency of a log's commits, that of the one under way included.
type CommitTimes struct {
	Ended   uint64
	Total   time.Duration
	Squares float64 // of each commit's seconds
}

func (t *CommitTimes) add(took time.Duration) {
	took = max(took, time.Microsecond)
	t.Total += took
	t.Squares += took.Seconds() * took.Seconds()
}

// commitTimer measures commits, one at a time.
type commitTimer struct {
	mu    sync.Mutex // held for arithmetic only
	ended CommitTimes
	since time.Time // from when the commit under way counts; zero if there is none
}

func (c *commitTimer) begin(bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.since = time.Now().Add(time.Duration(bytes) * timePerByte)
}

func (c *commitTimer) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended.add(time.Since(c.since))
	c.ended.Ended++
	c.since = time.Time{}
}

// CommitTimes returns the latency of the commits since the log was opened.
func (l *Log) CommitTimes() CommitTimes {
	c := &l.timer
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.ended
	if !c.since.IsZero() {
		all.add(time.Since(c.since))
	}
	return all
}

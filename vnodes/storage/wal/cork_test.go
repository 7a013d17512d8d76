package wal

import (
	"testing"
	"testing/synctest"
	"time"
)

// Entries that come one after the other are never waited for; of many some are let
// gather, for about as long as a sync takes, and no longer when they stop to come.
func TestCommitDelay(t *testing.T) {
	now := time.Unix(1, 0)
	var g commitDelay
	feed := func(n int, every time.Duration, times int) {
		for range times {
			now = now.Add(every)
			g.took(n, now)
			g.synced(200 * time.Microsecond)
		}
	}
	feed(1, 400*time.Microsecond, 1000)
	if d := g.wait(); d != 0 {
		t.Errorf("a lone caller waits %v", d)
	}
	feed(20, 400*time.Microsecond, 1000)
	if d := g.wait(); d < 190*time.Microsecond || d > 210*time.Microsecond {
		t.Errorf("many wait %v, a sync takes 200µs", d)
	}
	feed(1, 20*time.Millisecond, 3)
	if d := g.wait(); d != 0 {
		t.Errorf("the first after a pause waits %v", d)
	}
	for range 1000 {
		g.synced(time.Second)
	}
	feed(1000, time.Millisecond, 100)
	g.sync = time.Second
	if d := g.wait(); d != delayMax {
		t.Errorf("on a slow disk entries wait %v", d)
	}
}

// countingCork keeps what it is asked to until the test lets go.
type countingCork struct {
	held, kept int
	wake       func()
}

func (c *countingCork) Hold()    { c.held++ }
func (c *countingCork) Release() { c.held-- }
func (c *countingCork) Keep(wake func()) bool {
	c.kept++
	c.wake = wake
	return true
}

// While a batch is being read the log's writer sleeps; it is woken when the batch is over,
// and holds the cork while it tells those who wait.
func TestLogUsesCork(t *testing.T) { synctest.Test(t, testLogUsesCork) }

func testLogUsesCork(t *testing.T) {
	cork, opts := &countingCork{}, testOptions()
	opts.Cork = cork
	l, _, _ := openLog(t, t.TempDir(), opts)
	synctest.Wait() // the writer sleeps
	done := make(chan int, 2)
	for _, key := range []string{"a", "b"} {
		_, err := l.Append(testStream, []byte(key), Checksum([]byte(key)), func(error) { done <- cork.held })
		must(t, err)
	}
	if cork.kept != 1 || len(done) != 0 {
		t.Fatalf("kept %d times, %d told", cork.kept, len(done))
	}
	cork.wake()
	for range 2 {
		if <-done != 1 {
			t.Error("those who wait were told without the cork")
		}
	}
}

// A sleep lasts as long as it should, whoever does it.
func TestTimer(t *testing.T) {
	a := newTimer()
	for _, by := range []*timer{a, a, nil} {
		begun := time.Now()
		by.sleep(2 * time.Millisecond)
		if took := time.Since(begun); took < 2*time.Millisecond {
			t.Errorf("it took %v", took)
		}
	}
	if err := a.close(); err != nil {
		t.Error(err)
	}
}

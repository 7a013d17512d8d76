package wal

import (
	"testing"
	"testing/synctest"
)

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

package wal

import (
	"bytes"
	"maps"
	"slices"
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

// What collects during a sync is written in groups of bounded size, and acknowledged in order.
func TestGroupsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const entries, size = 10, groupBytes / 3
		dir, cork, opts := t.TempDir(), &countingCork{}, testOptions()
		opts.Cork, opts.SegmentBytes = cork, 4*groupBytes
		l, _, _ := openLog(t, dir, opts)
		must(t, l.AwaitSegment(int(opts.SegmentBytes)))
		synctest.Wait() // the writer sleeps
		var durable []Position
		want := map[Position]string{}
		for i := range entries {
			payload := bytes.Repeat([]byte{byte(i)}, size)
			at, err := l.Append(testStream, payload, Checksum(payload), func(error) { durable = append(durable, l.Durable()) })
			must(t, err)
			want[at] = string(payload)
		}
		must(t, l.Close())
		if commits := slices.Compact(slices.Clone(durable)); len(durable) != entries || !slices.IsSorted(durable) || len(commits) != entries/2 {
			t.Errorf("acknowledged at %v", durable)
		}
		if _, got, damages := openLog(t, dir, testOptions()); !maps.Equal(got, want) || len(damages) > 0 {
			t.Errorf("replayed %d entries, want %d; damage %v", len(got), len(want), damages)
		}
	})
}

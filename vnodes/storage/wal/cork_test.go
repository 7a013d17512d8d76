package wal

import (
	"bytes"
	"maps"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// countingCork counts its holders. It keeps whatever it is asked to, for ever.
type countingCork struct{ held int }

func (c *countingCork) Hold()          { c.held++ }
func (c *countingCork) Release()       { c.held-- }
func (*countingCork) Keep(func()) bool { return true }

// The writer does not wait for the cork, and holds it while it runs the callbacks.
func TestLogUsesCork(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		cork, opts := &countingCork{}, testOptions()
		opts.Cork = cork
		l, _, _ := openLog(t, t.TempDir(), opts)
		synctest.Wait() // the writer sleeps
		held := make(chan int, 1)
		_, err := l.Append(testStream, []byte("a"), Checksum([]byte("a")), func(error) { held <- cork.held })
		must(t, err)
		if <-held != 1 {
			t.Error("a callback ran without the cork")
		}
	})
}

// What collects during a sync is written in groups of bounded size, and acknowledged in order.
func TestGroupsAreBounded(t *testing.T) {
	testenv.Long(t)
	bubble.Run(t, func(t *testing.T) {
		const entries, size = 10, groupBytes / 3
		dir, opts := t.TempDir(), testOptions()
		opts.SegmentBytes = 4 * groupBytes
		l, _, _ := openLog(t, dir, opts)
		must(t, l.AwaitSegment(int(opts.SegmentBytes)))
		resume := make(chan struct{})
		l.After(nil, func(error) { <-resume })
		synctest.Wait() // the writer is busy
		var durable []Position
		want := map[Position]string{}
		for i := range entries {
			payload := bytes.Repeat([]byte{byte(i)}, size)
			at, err := l.Append(testStream, payload, Checksum(payload), func(error) { durable = append(durable, l.Durable()) })
			must(t, err)
			want[at] = string(payload)
		}
		close(resume)
		must(t, l.Close())
		if commits := slices.Compact(slices.Clone(durable)); len(durable) != entries || !slices.IsSorted(durable) || len(commits) != entries/2 {
			t.Errorf("acknowledged at %v", durable)
		}
		if _, got, damages := openLog(t, dir, testOptions()); !maps.Equal(got, want) || len(damages) > 0 {
			t.Errorf("replayed %d entries, want %d; damage %v", len(got), len(want), damages)
		}
	})
}

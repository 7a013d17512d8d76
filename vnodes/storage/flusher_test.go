package storage

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// A store that cannot be written keeps the log from its oldest record on. To write the
// others again and again would not make that shorter.
func TestFailedStoreForcesNoFlushes(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		opts := Options{SegmentBytes: 16 << 10, LogBytes: 64 << 10, FlushAge: time.Hour}
		d := startDisk(t, testenv.TempDir(t), opts)
		failed, st := createStore(t, d).(*diskStore), createNamed(t, d, "kv/p0009.bolt")
		put(t, failed, "a", "v", 1)
		_ = failed.fail(syscall.EIO)
		for i := range 400 {
			put(t, st, fmt.Sprint(i), strings.Repeat("v", 1000), 1)
			d.wake()
		}
		synctest.Wait()
		if n := d.log.Size(); n < 4*opts.LogBytes {
			t.Errorf("the log has only %d bytes", n)
		}
		if n := d.counts.done.Load(); n > 0 || d.urgent() {
			t.Errorf("%d checkpoints, hurried %v", n, d.urgent())
		}
	})
}

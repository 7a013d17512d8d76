package storage

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
)

// A watermark that falls among a file's tombstones leaves a few. The next one collects them.
func TestLastTombstonesAreCollected(t *testing.T) {
	t.Parallel()
	const n = 2 * gcTombstones
	var watermark atomic.Uint64
	d := openDisk(t, testenv.TempDir(t), Options{GCWatermark: func(Identity) uint64 { return watermark.Load() }})
	st := createNamed(t, d, testName)
	var writes []Write
	for i := range uint64(n) {
		writes = append(writes, Write{
			Key: fmt.Append(nil, "key", i), Record: vnodes.Record{Flags: vnodes.FlagTombstone, Stamp: vnodes.Stamp{Time: i + 1}},
		})
	}
	if err := appendSync(st, writes...); err != nil {
		t.Fatal(err)
	}
	for _, left := range []int64{n, 60, 0} {
		watermark.Store(uint64(n + 1 - left))
		if err := d.Flush(); err != nil {
			t.Fatal(err)
		}
		if got := st.Digest().Records; got != left {
			t.Errorf("%d tombstones are left, want %d", got, left)
		}
	}
}

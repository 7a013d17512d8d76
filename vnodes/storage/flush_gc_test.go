package storage

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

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

// storeWithFewTombstones returns a store of 2 MB in which one record in twenty is a tombstone that may be collected.
func storeWithFewTombstones(t *testing.T) (*Disk, Store) {
	t.Helper()
	var watermark atomic.Uint64
	d := openDisk(t, testenv.TempDir(t), Options{GCWatermark: func(Identity) uint64 { return watermark.Load() }})
	st := createNamed(t, d, testName)
	var writes []Write
	for i := range 4000 {
		r := vnodes.Record{Stamp: vnodes.Stamp{Time: 1}, Value: make([]byte, 500)}
		if i < 200 {
			r = vnodes.Record{Stamp: vnodes.Stamp{Time: 1}, Flags: vnodes.FlagTombstone}
		}
		writes = append(writes, Write{Key: fmt.Appendf(nil, "key%04d", i), Record: r})
	}
	if err := appendSync(st, writes...); err != nil {
		t.Fatal(err)
	}
	wantTombstonesAfterFlush(t, d, st, 200)
	watermark.Store(2)
	wantTombstonesAfterFlush(t, d, st, 200) // too few to be worth a rewrite at once
	return d, st
}

func wantTombstonesAfterFlush(t *testing.T, d *Disk, st Store, want int64) {
	t.Helper()
	if err := d.Flush(); err != nil {
		t.Fatal(err)
	}
	if got := st.Digest(); got.Records-got.Live != want || got.Live != 3800 {
		t.Fatalf("%d tombstones and %d live records, want %d and 3800", got.Records-got.Live, got.Live, want)
	}
}

func TestFewTombstonesAreCollectedInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, st := storeWithFewTombstones(t)
		time.Sleep(9 * time.Minute)
		wantTombstonesAfterFlush(t, d, st, 200)
		time.Sleep(2 * time.Minute)
		wantTombstonesAfterFlush(t, d, st, 0)
	})
}

func TestTombstonesThatSlowScansAreCollected(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	d, st := storeWithFewTombstones(t)
	seekLiveRecord := func(from string) {
		for range 800 { // over the tombstones, these cost about two rewrites
			if err := st.Ascend([]byte(from), func(_ []byte, r vnodes.Record) bool { return r.Deleted() }); err != nil {
				t.Fatal(err)
			}
		}
	}
	seekLiveRecord("key3999")
	wantTombstonesAfterFlush(t, d, st, 200)
	seekLiveRecord("key0000")
	wantTombstonesAfterFlush(t, d, st, 0)
}

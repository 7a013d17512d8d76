package storage

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
)

// halfDeletedStore returns a flushed store of 10 MB in which every second record is a tombstone of time 1.
func halfDeletedStore(t *testing.T, d *Disk, name string) *diskStore {
	t.Helper()
	st := createNamed(t, d, name).(*diskStore)
	var writes []Write
	for i := 0; i < 2500; i += 2 {
		gone := vnodes.Record{Stamp: vnodes.Stamp{Time: 1}, Flags: vnodes.FlagTombstone}
		writes = append(writes, write(numberedKey(i), strings.Repeat("v", 3800), 1), Write{Key: []byte(numberedKey(i + 1)), Record: gone})
	}
	if err := errors.Join(appendSync(st, writes...), st.flush()); err != nil {
		t.Fatal(err)
	}
	return st
}

func TestCompactionWaitsForTheBudget(t *testing.T) {
	testenv.Long(t)
	storagetest.UseRealDisk(t)
	synctest.Test(t, func(t *testing.T) {
		var watermark atomic.Uint64
		d := openDisk(t, t.TempDir(), Options{Low: Mark{Bytes: 2}, Critical: Mark{Bytes: 1}, GCWatermark: func(Identity) uint64 { return watermark.Load() }})
		for _, name := range []string{"kv/a", "kv/b"} {
			storagetest.Evict(t, halfDeletedStore(t, d, name).path())
		}
		watermark.Store(2)
		for range 2 {
			read := storagetest.DiskReads(func() {
				for s := d.nextFlush(time.Now()); s != nil; s = d.nextFlush(time.Now()) {
					d.flushDone(s, s.flush())
				}
			})
			if read < 5<<20 || read > 15<<20 {
				t.Errorf("%d bytes were read, want one file", read)
			}
			time.Sleep(time.Minute)
		}
	})
}

// A large file that is replaced during each attempt of the scrub is never read at full speed.
func TestScrubOfABusyFileKeepsItsPace(t *testing.T) {
	testenv.Long(t)
	synctest.Test(t, func(t *testing.T) {
		d := openDisk(t, testenv.TempDir(t), Options{ScrubBytes: 1 << 20})
		d.wg.Go(func() { d.reclaimer.Run(d.ctx.Done(), func() bool { return false }) })
		st := halfDeletedStore(t, d, testName)
		d.wg.Go(func() {
			for range 2 {
				time.Sleep(time.Second)
				if err := rewriteNow(st, 0); err != nil {
					t.Error(err)
				}
			}
		})
		began := time.Now()
		found, err := d.scrubFile(testName, &scrubLimiter{disk: d, began: began})
		if records, _, _ := d.Scrubbed(); found != nil || err != nil || records < 2500 || time.Since(began) < 5*time.Second { // the records have 5 MB
			t.Errorf("%d records in %v: found %v, error %v", records, time.Since(began), found, err)
		}
	})
}

package bolt

import (
	"os"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage/internal/mmap"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// A record is in memory before its reader touches it, also if it was evicted since the last read.
func TestReadersMeetNoPageFault(t *testing.T) {
	storagetest.UseRealDisk(t)
	path := model{"long": strings.Repeat("v", 24<<20)}.write(t, PageSize) // longer than any readahead
	f := openStore(t, path)
	check := func(r *Reader) {
		if missing := mmap.Uncached(r.pages.data); missing > 0.01 {
			t.Errorf("%.2f of the record is not in memory", missing)
		}
	}
	for _, read := range []func(r *Reader) error{
		func(r *Reader) error { return r.Walk(nil, func(_, _ []byte) bool { check(r); return true }) },
		func(r *Reader) error {
			return r.Find([]byte("long"), true, func([]byte) error { check(r); return nil })
		},
	} {
		f.ReleasePages()
		storagetest.Evict(t, path)
		f.index.Tick()
		if err := f.View(read); err != nil {
			t.Fatal(err)
		}
	}
}

// A command that looks for a key's timers or maps reads their page, and not all that surrounds it.
func TestAShortScanReadsNothingAhead(t *testing.T) {
	storagetest.UseRealDisk(t)
	const scans = 20
	path := numbered(0, 1000*scans, strings.Repeat("v", 1000)).write(t, PageSize)
	f := openStore(t, path)
	f.ReleasePages()
	storagetest.Evict(t, path)
	f.index.Tick()
	read := storagetest.DiskReads(func() {
		for i := range scans {
			err := f.View(func(r *Reader) error {
				return r.ScanFew([]byte(numberedKey(1000*i)), record.Ascending, func(_, _ []byte) bool { return false })
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	})
	if pages := int64(read) / int64(os.Getpagesize()); pages > 3*scans {
		t.Errorf("%d scans have read %d pages", scans, pages)
	}
}

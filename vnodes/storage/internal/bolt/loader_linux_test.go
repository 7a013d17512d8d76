package bolt

import (
	"strings"
	"testing"

	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage/internal/mmap"
)

// A record is in memory before its reader touches it, also if it was evicted since the last read.
func TestReadersMeetNoPageFault(t *testing.T) {
	storagetest.UseRealDisk(t)
	path := model{"long": strings.Repeat("v", 24<<20)}.write(t, PageSize()) // longer than any readahead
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

package storage

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
)

// Each new run looks for its signals, and finds none. That must not read the pages of the runs beside it.
func TestScanOfAnEmptyPrefixReadsOnlyItsNeighbour(t *testing.T) {
	storagetest.UseRealDisk(t)
	const scans, apart = 50, 21
	for _, descending := range []bool{false, true} {
		st, path := createDiskStore(t)
		var writes []Write
		for i := range (scans + 1) * apart {
			writes = append(writes, write(fmt.Sprintf("%06d", i), strings.Repeat("v", 1500), 1))
		}
		if err := errors.Join(appendSync(st, writes...), st.flush()); err != nil {
			t.Fatal(err)
		}
		storagetest.Evict(t, path)
		read := storagetest.DiskReads(func() {
			for i := range scans {
				prefix := fmt.Appendf(nil, "%06d/", (i+1)*apart)
				o := ScanOptions{Descending: descending, PrefixLen: len(prefix)}
				if err := Scan(st, prefix, o, func([]byte, vnodes.Record) bool { return false }); err != nil {
					t.Fatal(err)
				}
			}
		})
		pages := read / os.Getpagesize()
		t.Logf("descending %v: %d scans have read %d pages", descending, scans, pages)
		if pages > 2*scans {
			t.Error("that is over two pages for each")
		}
	}
}

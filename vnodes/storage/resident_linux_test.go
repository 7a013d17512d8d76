package storage

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
)

// residentKiB is how much of a file is in the resident set, over all its mappings.
func residentKiB(t *testing.T, path string) (total int) {
	for _, mapping := range strings.Split(string(storagetest.ReadFile(t, "/proc/self/smaps")), path+"\n")[1:] {
		_, rest, _ := strings.Cut(mapping, "Rss:")
		var n int
		if _, err := fmt.Sscan(rest, &n); err != nil {
			t.Fatal(err)
		}
		total += n
	}
	return total
}

// What a scan and an update have mapped is released, and gets map nothing.
func TestLargeFilesAreNotResident(t *testing.T) {
	testenv.Long(t)
	st, path := createDiskStore(t)
	var writes []Write
	for i := range 2 * bolt.ResidentBytes / 1000 {
		writes = append(writes, write(fmt.Sprint(i), strings.Repeat("v", 1000), 1))
	}
	if err := errors.Join(appendSync(st, writes...), st.flush(), appendSync(st, writes[:500]...), updateNow(st)); err != nil {
		t.Fatal(err)
	}
	collect(t, st, nil)
	st.file.releasePages(0)
	for _, w := range writes {
		if _, ok, err := st.Get(w.Key); !ok {
			t.Fatalf("%s: %v", w.Key, err)
		}
	}
	if n := residentKiB(t, path); n<<10 > bolt.ResidentBytes {
		t.Errorf("%d KiB are resident", n)
	}
}

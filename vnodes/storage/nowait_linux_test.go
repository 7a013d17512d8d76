package storage

import (
	"errors"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
)

const coldValueBytes = 8 << 20

// coldLongValue returns a store whose file has a long value under key, which is not in the page cache.
func coldLongValue(t *testing.T) (st *diskStore, key []byte) {
	t.Helper()
	storagetest.UseRealDisk(t)
	d := openDisk(t, t.TempDir(), Options{})
	st = createStore(t, d).(*diskStore)
	var writes []Write
	for i := range 100 {
		writes = append(writes, write(numberedKey(i), strings.Repeat("v", 1000), 1))
	}
	writes = append(writes, write(numberedKey(100), strings.Repeat("v", coldValueBytes), 1))
	if err := errors.Join(appendSync(st, writes...), st.flush()); err != nil {
		t.Fatal(err)
	}
	st.file.releasePages(0)
	storagetest.Evict(t, st.path())
	d.index.Tick()
	return st, []byte(numberedKey(100))
}

func TestAStampIsReadWithoutItsLongValue(t *testing.T) {
	st, key := coldLongValue(t)
	read := storagetest.DiskReads(func() {
		if stamp, err := st.LatestStamp(key); err != nil || stamp.Time != 1 {
			t.Errorf("%v, %v", stamp, err)
		}
	})
	if read > coldValueBytes/8 {
		t.Errorf("%d bytes were read", read)
	}
}

// The first try starts the read of the value's first page, and later ones find that.
func TestTryGetDeclinesALongValueThatIsPartlyInMemory(t *testing.T) {
	st, key := coldLongValue(t)
	for range 200 {
		if _, _, err := TryGet(st, key); !errors.Is(err, ErrWouldBlock) {
			t.Fatalf("it has waited for the disk: %v", err)
		}
		if _, err := st.LatestStamp([]byte(numberedKey(0))); err != nil { // so that not all reads miss
			t.Fatal(err)
		}
	}
	if r, _, err := st.Get(key); err != nil || len(r.Value) != coldValueBytes {
		t.Errorf("%d bytes, %v", len(r.Value), err)
	}
}

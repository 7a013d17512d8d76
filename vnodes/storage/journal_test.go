package storage

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// 64 goroutines that change it at the same time share commits, and none is lost.
func TestJournalGroups(t *testing.T) {
	path := filepath.Join(testenv.TempDir(t), "journal.bolt")
	j := openTestJournal(t, path)
	before := commitOf(t, path)
	var wg sync.WaitGroup
	for i := range 64 {
		wg.Go(func() {
			var pending [4]<-chan error // on one processor and a disk that never blocks, the goroutines may not overlap
			for k := range pending {
				pending[k] = j.Apply(Change{Key: fmt.Sprintf("kv/p%04d.%d.bolt", i, k), Value: []byte{}})
			}
			for _, done := range pending {
				if err := <-done; err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	if n := commitOf(t, path) - before; n >= 256 {
		t.Errorf("%d transactions for 256 changes", n)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	if n := len(openTestJournal(t, path).Keys("kv/")); n != 256 {
		t.Errorf("%d of 256 files", n)
	}
}

func TestJournalMissing(t *testing.T) {
	dir := testenv.TempDir(t)
	st, err := openDisk(t, dir, Options{}).Create(Identity{}, "kv/p0001.bolt")
	if err != nil {
		t.Fatal(err)
	}
	if err := st.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenJournal(filepath.Join(dir, "journal.bolt")); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a new journal beside old files: %v", err)
	}
}

func openTestJournal(t testing.TB, path string) *Journal {
	t.Helper()
	j, err := OpenJournal(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = j.Close() })
	return j
}

package storage

import (
	"errors"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
)

func TestFewTombstonesDoNotRewriteALargeFileDaily(t *testing.T) {
	for _, written := range []bool{false, true} {
		for tombstones, want := range map[int64]int{100: 2, 50_000: 30} {
			rewrites := 0
			u := fileUse{size: 400 << 20, since: time.Now()}
			for range 30 {
				u.since = u.since.Add(-25 * time.Hour)
				if u.isSweepDue(&Digest{Records: 400_000, Live: 400_000 - tombstones}, written) {
					rewrites++
					u.since = time.Now()
				}
			}
			if rewrites != want {
				t.Errorf("%d tombstones cause %d rewrites in a month, want %d", tombstones, rewrites, want)
			}
		}
	}
}

// A digest does not look up the keys that are written during its lookups, or fast writers would keep it from ending.
func TestDigestDoesNotChaseWriters(t *testing.T) {
	st, _ := createDiskStore(t)
	if err := errors.Join(appendSync(st, write("a", "1", 1)), st.flush(), appendSync(st, write("a", "2", 2), write("b", "2", 2))); err != nil {
		t.Fatal(err)
	}
	want, _ := modelStore{"a": write("a", "2", 2).Record, "b": write("b", "2", 2).Record}.digest()
	st.file.mu.Lock() // stalls the lookups
	got := make(chan Digest)
	go func() { got <- st.Digest() }()
	stacks := make([]byte, 1<<20)
	storagetest.Until(t, "the lookups have begun", func() bool {
		return strings.Contains(string(stacks[:runtime.Stack(stacks, true)]), "(*storeFile).use")
	})
	put(t, st, "b", "3", 3)
	put(t, st, "c", "3", 3)
	st.file.mu.Unlock()
	if d := <-got; d != want {
		t.Errorf("%+v, want the digest from before the lookups, %+v", d, want)
	}
	if err := (modelStore{"a": write("a", "2", 2).Record, "b": write("b", "3", 3).Record, "c": write("c", "3", 3).Record}).miscounts(st); err != nil {
		t.Error(err)
	}
}

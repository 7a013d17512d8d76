package vfs

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringcore/ringcore/internal/fastpath"
)

// Commits of any length follow a plain write, up to an end that may be in the middle of a block. A
// reader that uses the page cache sees each.
func TestCommitsInSequence(t *testing.T) {
	for _, off := range []fastpath.Off{0, fastpath.DirectIO} {
		t.Run(off.String(), func(t *testing.T) { commitInSequence(t, OS{Off: off}) })
	}
}

func commitInSequence(t *testing.T, fsys OS) {
	u := OpenRing()
	defer u.Close() //nolint:errcheck // TestCommitOfAGroup checks it
	for _, size := range []int{1000, 16 * directBlock, 16*directBlock + 77} {
		random := rand.NewChaCha8([32]byte{})
		want, path := make([]byte, size), filepath.Join(t.TempDir(), "segment")
		f, err := fsys.Create(path, int64(size))
		if err != nil {
			t.Fatal(err)
		}
		at := copy(want, "header")
		if _, err := f.WriteAt(want[:at], 0); err != nil {
			t.Fatal(err)
		}
		for i := 0; at < size; i++ {
			lengths := []int{1, 700, directBlock - at%directBlock, directBlock, 9, 3*directBlock + 5}
			b := want[at:min(at+lengths[i%len(lengths)], size)]
			_, _ = random.Read(b)
			if err := f.Commit(u, b, int64(at)); err != nil {
				t.Fatal(err)
			}
			if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("size %d: wrong content after %d bytes at %d: %v", size, len(b), at, err)
			}
			at += len(b)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

package mmap

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestReleasedMemoryStaysUsable(t *testing.T) {
	b := Alloc(1 << 20)
	defer Free(b)
	b[0] = 1
	Release(b)
	if b[len(b)-1]++; len(b) != 1<<20 || b[len(b)-1] != 1 {
		t.Errorf("%d bytes, the last is %d", len(b), b[len(b)-1])
	}
}

func TestFileShowsLaterWritesIfLive(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	_, writeErr := f.WriteString("old")
	b, err := File(f, 3)
	if err := errors.Join(writeErr, err); err != nil || string(b) != "old" {
		t.Fatalf("%q, %v", b, err)
	}
	defer Free(b)
	if _, err := f.WriteAt([]byte("new"), 0); err != nil || (string(b) == "new") != Live {
		t.Errorf("after a write: %q, %v", b, err)
	}
}

package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// While most reads miss the page cache, one that must not wait is declined untried. Reads that hit end that.
func TestReadsAreDeclinedWhileMostMiss(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte("cached"), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var misses Misses
	r, b := NewRandomReader(f, &misses), make([]byte, 6)
	for range 100 {
		misses.note(true)
	}
	if err := r.Read(b, 0, false); !errors.Is(err, ErrWouldBlock) {
		t.Errorf("after misses: %v", err)
	}
	for range missesRemembered {
		if err := r.Read(b, 0, true); err != nil || string(b) != "cached" {
			t.Fatalf("%q, %v", b, err)
		}
	}
	if err := r.Read(b, 0, false); err != nil {
		t.Errorf("after hits: %v", err)
	}
}

// To learn it again, a connection's goroutine would wait for many reads in a row.
func TestMissesAreForgottenOnlyWhenTheyCease(t *testing.T) {
	var misses Misses
	for range missesRemembered {
		misses.note(true)
	}
	for _, want := range []bool{true, false} {
		misses.Forget()
		if misses.Likely() != want {
			t.Errorf("a miss is likely: %v", !want)
		}
	}
}

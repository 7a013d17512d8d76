package vfs

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

// A group is written where it belongs: by io_uring, where that refuses it by one call of the
// system, and where that is refused too by two.
func TestCommitOfAGroup(t *testing.T) {
	defer oneCallFails.Store(oneCallFails.Load())
	u := OpenRing()
	if u == nil {
		t.Log("there is no io_uring: the plain calls are tried alone")
	}
	refused := &Ring{refused: true}
	for i, by := range []*Ring{u, refused, nil, nil} {
		t.Run(fmt.Sprint("way ", i), func(t *testing.T) {
			oneCallFails.Store(i == 3)
			path := filepath.Join(t.TempDir(), "segment")
			f, err := OS{}.Create(path, 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			want := make([]byte, 1<<20)
			for at := 3; at < 1<<19; at = 2*at + 1 { // more often than there are entries in the ring
				group := bytes.Repeat([]byte{byte(at)}, at)
				copy(want[at:], group)
				if err := f.Commit(by, group, int64(at)); err != nil {
					t.Fatal(err)
				}
			}
			if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
				t.Errorf("it is not what was written: %v", err)
			}
			if err := f.Close(); err != nil {
				t.Fatal(err)
			}
			if err := f.Commit(by, []byte("group"), 3); err == nil {
				t.Error("a closed file was written to")
			}
		})
	}
	if err := u.Close(); err != nil {
		t.Error(err)
	}
}

// The system releases what a thread has asked for when that ends, as one does whose goroutine
// had it to itself: the group is written all the same.
func TestCommitOutlivesItsThread(t *testing.T) {
	u := OpenRing()
	if u == nil {
		t.Skip("there is no io_uring")
	}
	f, err := OS{}.Create(filepath.Join(t.TempDir(), "segment"), 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		committed := make(chan error, 1)
		go func() {
			runtime.LockOSThread() // and never unlocked
			for range 20 {
				runtime.Gosched() // the next one may ask by this thread
			}
		}()
		go func() { committed <- f.Commit(u, []byte("group"), int64(5*i)) }()
		if err := <-committed; err != nil {
			t.Fatalf("group %d: %v", i, err)
		}
	}
	if err := errors.Join(f.Close(), u.Close()); err != nil {
		t.Error(err)
	}
}

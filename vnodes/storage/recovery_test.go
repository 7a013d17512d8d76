package storage

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
)

// recovered opens the store of testName on what a killed process has left in dir.
func recovered(t *testing.T, dir string) Store {
	t.Helper()
	return openStore(t, openDisk(t, killedCopy(t, dir), Options{}))
}

// holds reports an error if key has another value.
func holds(t *testing.T, st Store, key, value string) {
	t.Helper()
	if r, ok, err := st.Get([]byte(key)); !ok || err != nil || string(r.Value) != value {
		t.Errorf("%s: %q, %v, %v, not %q", key, r.Value, ok, err, value)
	}
}

// What a start has read from the log, and a clean stop finds no space for, stays there:
// nobody has opened the store.
func TestStopWithoutRoomKeepsLog(t *testing.T) {
	d := openDisk(t, testenv.TempDir(t), Options{})
	put(t, createStore(t, d), "a", "v", 1)
	dir, files := killedCopy(t, d.dir), storagetest.NewFaultFS()
	full := openDisk(t, dir, Options{FS: files})
	files.Set(func(op, path string) error {
		if op == "create" && strings.Contains(path, "kv") {
			return &os.PathError{Op: op, Path: path, Err: syscall.ENOSPC}
		}
		return nil
	})
	if err := full.Close(); !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	holds(t, recovered(t, dir), "a", "v")
}

// What a killed process has written into a file may not be on the disk yet. A start makes
// it durable before the log is shortened on the word of that file: else a power failure takes
// the file back to where it needs what the log has no more.
func TestStartSettlesFiles(t *testing.T) {
	d := openDisk(t, testenv.TempDir(t), Options{SegmentBytes: 4 << 10})
	st := createStore(t, d).(*diskStore)
	put(t, st, "a", "v", 1)
	if err := rewriteNow(st, 0); err != nil {
		t.Fatal(err)
	}
	before := storagetest.ReadFile(t, st.path())
	put(t, st, "b", "v", 1)
	if err := updateNow(st); err != nil {
		t.Fatal(err)
	}

	dir, files := killedCopy(t, d.dir), storagetest.NewFaultFS()
	var file, folder atomic.Bool
	files.Set(func(op, path string) error {
		file.CompareAndSwap(false, op == "sync" && strings.HasSuffix(path, testName))
		folder.CompareAndSwap(false, op == "sync of folder" && strings.HasSuffix(path, "kv"))
		return nil
	})
	again := openDisk(t, dir, Options{SegmentBytes: 4 << 10, FS: files})
	settled, named := file.Load(), folder.Load()
	other := createNamed(t, again, "kv/p0009.bolt")
	for range 10 {
		put(t, other, "c", strings.Repeat("v", 2<<10), 1)
	}
	if err := errors.Join(again.Flush(), again.trim()); err != nil {
		t.Fatal(err)
	}
	dir = killedCopy(t, dir)
	if !settled {
		if err := os.WriteFile(filepath.Join(dir, testName), before, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	holds(t, recovered(t, dir), "b", "v")
	if !named {
		t.Error("the file's name may not be durable")
	}
}

// A file that cannot be read when the disk is opened has got nothing back from the log, and
// is not opened later, when it can be. The next start finds all, unless the file was damaged.
func TestStartCannotReadFile(t *testing.T) {
	for _, fault := range []string{"", "open", "sync", "read"} {
		d := openDisk(t, testenv.TempDir(t), Options{SegmentBytes: 4 << 10})
		put(t, createStore(t, d), "a", "v", 1)
		dir, files := killedCopy(t, d.dir), storagetest.NewFaultFS()
		path := filepath.Join(dir, testName)
		whole := storagetest.ReadFile(t, path)
		files.Set(func(op, at string) error {
			if op == fault && at == path {
				return &os.PathError{Op: op, Path: at, Err: syscall.EIO}
			}
			return nil
		})
		if fault == "" {
			if err := os.Truncate(path, 100); err != nil {
				t.Fatal(err)
			}
		}
		again := openDisk(t, dir, Options{SegmentBytes: 4 << 10, FS: files})
		files.Set(nil)
		if err := os.WriteFile(path, whole, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := again.Open(testID, testName); err == nil {
			t.Errorf("%q: it was opened without what the log has", fault)
		}
		other := createNamed(t, again, "kv/p0009.bolt")
		for range 10 {
			put(t, other, "c", strings.Repeat("v", 2<<10), 1)
		}
		if err := again.Close(); err != nil {
			t.Fatal(err)
		}
		if fault != "" {
			holds(t, recovered(t, dir), "a", "v")
		} else if again.log.Start().Segment() == 1 {
			t.Error("the log is kept for a file of which nobody knows what it lacks")
		}
	}
}

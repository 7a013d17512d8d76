package storagetest

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// UseRealDisk keeps a test's folders out of memory file systems, and skips it if reads of them are not counted.
func UseRealDisk(t *testing.T) {
	t.Helper()
	t.Setenv("RINGCORE_TEST_TMPFS", "")
	path := filepath.Join(t.TempDir(), "probe")
	if err := os.WriteFile(path, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	Evict(t, path)
	if DiskReads(func() { ReadFile(t, path) }) < 1<<20 {
		t.Skip("the temporary folder is not on a disk whose reads are counted")
	}
}

// Evict takes the pages of a file out of the page cache, unless they are mapped.
func Evict(t testing.TB, path string) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close()); err != nil {
		t.Fatal(err)
	}
}

// DiskReads returns the bytes that the process reads from disks while work runs.
func DiskReads(work func()) int {
	var before, after unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &before) // UseRealDisk notices a failure
	work()
	_ = unix.Getrusage(unix.RUSAGE_SELF, &after)
	return int(after.Inblock-before.Inblock) * 512
}

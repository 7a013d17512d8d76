package testenv

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

// BreakMapping makes mmap fail on the descriptors that this process has open for path. Writes go on.
func BreakMapping(t testing.TB, path string) {
	t.Helper()
	links, _ := filepath.Glob("/proc/self/fd/*") // the pattern is valid
	writeOnly, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer writeOnly.Close() //nolint:errcheck // nothing is written through it
	for _, link := range links {
		fd, _ := strconv.Atoi(filepath.Base(link))
		if to, _ := os.Readlink(link); to != path || fd == int(writeOnly.Fd()) {
			continue
		}
		if err := unix.Dup3(int(writeOnly.Fd()), fd, unix.O_CLOEXEC); err != nil {
			t.Fatal(err)
		}
	}
}

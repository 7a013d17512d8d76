//go:build unix

package bolt

import (
	"path/filepath"
	"syscall"
	"testing"
)

// A child process has a copy of each descriptor until it calls exec.
func TestCheckedFileIsUnlockedWhileAChildHasItsDescriptor(t *testing.T) {
	path := filepath.Join(t.TempDir(), "p.bolt")
	for _, readOnly := range []bool{false, true, false} {
		f, err := open(path, readOnly)
		if err != nil {
			t.Fatal(err)
		}
		inherited, err := syscall.Dup(int(f.file.Fd()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = syscall.Close(inherited) })
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

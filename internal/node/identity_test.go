//go:build unix

package node

import (
	"syscall"
	"testing"
)

// A child process has a copy of each descriptor until it calls exec.
func TestDirIsUnlockedWhileAChildHasItsDescriptor(t *testing.T) {
	path := t.TempDir()
	d, err := openDir(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range d.locks {
		inherited, err := syscall.Dup(int(f.Fd()))
		if err != nil {
			t.Fatal(err)
		}
		defer syscall.Close(inherited) //nolint:errcheck // nothing was written
	}
	if err = d.close(); err == nil {
		d, err = openDir(path)
	}
	if err == nil {
		err = d.close()
	}
	if err != nil {
		t.Error(err)
	}
}

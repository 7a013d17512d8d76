//go:build unix

package node

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/ringcore/ringcore/internal/platform/system"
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

// flock DIR ringcore start is a common way to run one process at a time, and a backup script may lock DIR too.
func TestDirLeavesFlockToTheOperator(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only on Linux is the directory itself locked")
	}
	path := t.TempDir()
	operator, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer operator.Close() //nolint:errcheck // nothing was written
	if err := system.Lock(operator); err != nil {
		t.Fatal(err)
	}
	d, err := openDir(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(system.Unlock(operator), system.Lock(operator), os.Remove(filepath.Join(path, lockFile))); err != nil {
		t.Error(err)
	}
	if _, err := openDir(path); !errors.Is(err, syscall.EWOULDBLOCK) {
		t.Errorf("a second node without LOCK: %v", err)
	}
	if err := d.close(); err != nil {
		t.Error(err)
	}
}

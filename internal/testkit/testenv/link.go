package testenv

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// MoveAndLink moves a file or folder into the directory volume, as an operator who needs room would, and leaves a
// symbolic link in its place. It returns the new path.
func MoveAndLink(t testing.TB, path, volume string) (target string) {
	t.Helper()
	target = filepath.Join(volume, filepath.Base(path))
	if err := errors.Join(os.Rename(path, target), os.Symlink(target, path)); err != nil {
		t.Fatal(err)
	}
	return target
}

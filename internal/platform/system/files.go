package system

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// ReplaceFile atomically and durably makes b the content of path, which only its owner may read. It writes path.tmp
// first, so only one writer may use path at a time.
func ReplaceFile(path string, b []byte) error {
	path, err := Target(path)
	if err != nil {
		return err
	}
	tmp, err := os.OpenFile(path+".tmp", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = tmp.Write(b)
	return InstallDurably(tmp, path, err)
}

// InstallDurably is Install and SyncDir.
func InstallDurably(tmp *os.File, path string, writeErr error) error {
	if err := Install(tmp, path, writeErr); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// Install syncs and closes tmp, and renames it to path. If that fails, or writing tmp has failed with writeErr, it
// removes tmp instead. The new name is durable after SyncDir.
func Install(tmp *os.File, path string, writeErr error) error {
	err := writeErr
	if err == nil {
		err = Sync(tmp)
	}
	if err = errors.Join(err, tmp.Close()); err == nil {
		err = os.Rename(tmp.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(tmp.Name()))
	}
	return nil
}

// SyncDir makes creations, renames and removals in dir durable. It retries for a while if file
// descriptors run out, because the caller cannot undo a rename.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	for tries := 0; noDescriptor(err) && tries < 100; tries++ {
		time.Sleep(50 * time.Millisecond)
		d, err = os.Open(dir)
	}
	if err != nil {
		return err
	}
	return errors.Join(syncOpenDir(d), d.Close())
}

func noDescriptor(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}

// Glob returns the paths below dir that match a valid pattern. Unlike [filepath.Glob], it takes dir itself literally.
func Glob(dir, pattern string) []string {
	paths, _ := fs.Glob(os.DirFS(dir), pattern) // fails only on a bad pattern
	for i, path := range paths {
		paths[i] = filepath.Join(dir, filepath.FromSlash(path))
	}
	return paths
}

package system

import (
	"errors"
	"os"
	"syscall"
)

// Reserve allocates the first size bytes of the file at path, so that writes there succeed on a
// full disk. It does nothing on file systems without fallocate.
func Reserve(path string, size int64) (err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	err = syscall.Fallocate(int(f.Fd()), 0, 0, size)
	if errors.Is(err, syscall.EOPNOTSUPP) || errors.Is(err, syscall.ENOSYS) {
		return nil
	}
	return err
}

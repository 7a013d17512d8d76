package metadata

import (
	"errors"
	"os"
	"syscall"
)

// reserveFile preallocates the first size bytes of the file at path, without changing its
// content, so that writes there succeed on a full disk. It does nothing on a file system without
// fallocate.
func reserveFile(path string, size int64) (err error) {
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

package system

import (
	"errors"
	"os"
	"syscall"
	"time"
)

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

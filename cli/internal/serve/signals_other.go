//go:build !unix

package serve

import (
	"errors"
	"os"
	"syscall"
)

var (
	noticed      []os.Signal
	failedWrites = []os.Signal{syscall.SIGPIPE}
)

// stopSelf is not supported: a process cannot be stopped and continued.
func stopSelf() error { return errors.ErrUnsupported }

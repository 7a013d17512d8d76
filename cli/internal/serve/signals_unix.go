//go:build unix

package serve

import (
	"os"
	"syscall"
)

var (
	noticed      = []os.Signal{syscall.SIGUSR1, syscall.SIGUSR2}
	failedWrites = []os.Signal{syscall.SIGPIPE, syscall.SIGXFSZ}
)

func stopSelf() error { return signalSelf(syscall.SIGSTOP) }

package system

import (
	"os"
	"runtime"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// yield lets goroutines run that wait for the network. runtime.Gosched does not: Go polls the network
// only when no goroutine is runnable, or every 10 ms. So yield waits in the poller itself, for an event
// that it has just caused.
func yield() {
	e := yieldEvent()
	if e == nil {
		runtime.Gosched()
		return
	}
	yieldLock <- struct{}{}
	defer func() { <-yieldLock }()
	signalled := false
	err := e.Read(func(fd uintptr) (done bool) {
		if signalled {
			return true
		}
		signalled = true
		one := uint64(1) // each write is a new edge, so the counter need not be read
		_, _, errno := unix.RawSyscall(unix.SYS_WRITE, fd, uintptr(unsafe.Pointer(&one)), unsafe.Sizeof(one))
		return errno != 0
	})
	if err != nil {
		runtime.Gosched()
	}
}

// yieldLock lets goroutines use yieldEvent in order. The file's own lock is unfair: on one processor, its last holder
// would take it again before a waiter runs.
var yieldLock = make(chan struct{}, 1)

// yieldEvent is an eventfd; nil if there is none. Like the poller, it is the process's.
var yieldEvent = sync.OnceValue(func() syscall.RawConn {
	fd, err := unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
	if err != nil {
		return nil
	}
	e, _ := os.NewFile(uintptr(fd), "yield").SyscallConn() // fails only for a nil file
	return e
})

package wal

import (
	"errors"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// timer wakes one goroutine to some ten microseconds: the runtime's timers are as late as a
// millisecond when nothing else runs. It waits as for a connection, see uring. A nil timer
// sleeps in the system, which keeps a thread.
type timer struct {
	file *os.File // a timer of the system's: readable when it has struck
	wait syscall.RawConn
	rang func(fd uintptr) bool
}

// newTimer is nil where there are no such timers.
func newTimer() *timer {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil
	}
	a := &timer{file: os.NewFile(uintptr(fd), "timerfd")}
	a.wait, err = a.file.SyscallConn()
	if err = errors.Join(err, pollable(a.file)); err != nil {
		_ = a.close()
		return nil
	}
	var strikes uint64
	a.rang = func(fd uintptr) bool {
		_, _, errno := syscall.RawSyscall(unix.SYS_READ, fd, uintptr(unsafe.Pointer(&strikes)), unsafe.Sizeof(strikes))
		return errno != syscall.EAGAIN // any other outcome ends the wait: nobody would wake it again
	}
	return a
}

// pollable tells whether the runtime's poller takes f; else whoever waits for it does not wait.
func pollable(f *os.File) error { return f.SetReadDeadline(time.Time{}) }

func (a *timer) close() error {
	if a == nil {
		return nil
	}
	return a.file.Close()
}

// sleep waits for about d.
func (a *timer) sleep(d time.Duration) {
	d = max(d, 1) // 0 would set no timer
	if a != nil {
		at := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}
		if _, _, errno := syscall.RawSyscall6(unix.SYS_TIMERFD_SETTIME, a.file.Fd(), 0, uintptr(unsafe.Pointer(&at)), 0, 0, 0); errno == 0 {
			if a.wait.Read(a.rang) == nil {
				return
			}
		}
	}
	t := unix.NsecToTimespec(int64(d))
	_ = unix.Nanosleep(&t, nil) // it may be cut short, which does no harm
}

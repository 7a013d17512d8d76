package wal

import (
	"errors"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// timer sleeps on a timerfd, through Go's network poller. The runtime's timers can be a
// millisecond late in an idle process, which is longer than most syncs. A nil timer blocks a
// thread in nanosleep.
type timer struct {
	file *os.File // readable once it has expired
	wait syscall.RawConn
	rang func(fd uintptr) bool
}

// newTimer returns nil if timerfd is unavailable.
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
		return errno != syscall.EAGAIN // any other result ends the wait
	}
	return a
}

// pollable returns an error unless f is registered with the poller.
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

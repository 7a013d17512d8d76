package vfs

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Ring writes through io_uring and waits in Go's network poller. A blocking system call would
// instead occupy a thread, which the scheduler must replace, and keep sysmon polling. That
// overhead is a large part of the CPU time of small writes.
//
// It is not safe for concurrent use. A nil Ring makes blocking calls.
//
//	request → entries[tail] ─enter→ the system … done → results[head] → the poller wakes the caller
type Ring struct {
	file    *os.File // the ring itself: readable when there is a result
	wait    syscall.RawConn
	rings   []byte // submission and completion rings, shared with the kernel
	entries []byte // of uringEntry
	at      uringSetup
	number  uint64 // of the last request
	result  int32  // of the last request
	arrived func(uintptr) bool
	refused bool // the kernel does not support synced writes on a ring
}

// uringSetup is struct io_uring_params.
type uringSetup struct {
	entries, resultEntries, flags, threadCPU, threadIdle, features, workers uint32
	_                                                                       [3]uint32

	sq struct{ head, tail, mask, entries, flags, dropped, array, _ uint32 }
	_  uint64
	cq struct{ head, tail, mask, entries, overflow, results, flags, _ uint32 }
	_  uint64
}

// uringEntry is struct io_uring_sqe, a request.
type uringEntry struct {
	op, flags    uint8
	_            uint16
	fd           int32
	offset, addr uint64
	length       uint32
	opFlags      uint32
	number       uint64 // comes back with the result
	_            [3]uint64
}

// uringResult is struct io_uring_cqe.
type uringResult struct {
	number uint64
	value  int32 // -errno on failure
	_      uint32
}

// From linux/io_uring.h.
const (
	uringNothing    = 0      // IORING_OP_NOP
	uringWrite      = 23     // IORING_OP_WRITE
	uringAsync      = 1 << 4 // IOSQE_ASYNC
	uringOneMapping = 1      // IORING_FEAT_SINGLE_MMAP
	uringEntriesAt  = 0x10000000
)

// OpenRing returns nil if io_uring is missing or forbidden, as in many containers.
func OpenRing() *Ring {
	u := new(Ring)
	fd, _, errno := syscall.Syscall(unix.SYS_IO_URING_SETUP, 1, uintptr(unsafe.Pointer(&u.at)), 0)
	if errno != 0 {
		return nil
	}
	if err := u.open(int(fd)); err != nil {
		_ = u.Close()
		return nil
	}
	return u
}

func (u *Ring) open(fd int) error {
	err := unix.SetNonblock(fd, true) // for the poller
	u.file = os.NewFile(uintptr(fd), "io_uring")
	if err != nil {
		return err
	}
	if u.at.features&uringOneMapping == 0 {
		return errors.New("older than Linux 5.4")
	}
	size := max(u.at.sq.array+4*u.at.entries, u.at.cq.results+uint32(unsafe.Sizeof(uringResult{}))*u.at.resultEntries)
	if u.rings, err = unix.Mmap(fd, 0, int(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED); err != nil {
		return err
	}
	size = uint32(unsafe.Sizeof(uringEntry{})) * u.at.entries
	if u.entries, err = unix.Mmap(fd, uringEntriesAt, int(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED); err != nil {
		return err
	}
	u.arrived = u.take
	u.wait, err = u.file.SyscallConn()
	if err = errors.Join(err, u.file.SetReadDeadline(time.Time{})); err != nil { // fails unless the poller took the file
		return err
	}
	_, err = u.do(uringEntry{op: uringNothing}) // a seccomp filter may allow setup but not enter
	return err
}

// Close releases the ring. No request may be in flight.
func (u *Ring) Close() error {
	if u == nil {
		return nil
	}
	errs := []error{u.file.Close()}
	for _, m := range [][]byte{u.rings, u.entries} {
		if m != nil {
			errs = append(errs, unix.Munmap(m))
		}
	}
	return errors.Join(errs...)
}

func (u *Ring) word(at uint32) *uint32 { return (*uint32)(unsafe.Pointer(&u.rings[at])) }

// do submits a request and waits for its result. e must not point into a goroutine's stack.
func (u *Ring) do(e uringEntry) (int32, error) {
	u.number++
	e.number = u.number
	tail := u.word(u.at.sq.tail)
	i := *tail & *u.word(u.at.sq.mask)
	*(*uringEntry)(unsafe.Pointer(&u.entries[uintptr(i)*unsafe.Sizeof(e)])) = e
	*u.word(u.at.sq.array + 4*i) = i
	atomic.StoreUint32(tail, *tail+1)
	for {
		taken, _, errno := syscall.RawSyscall6(unix.SYS_IO_URING_ENTER, u.file.Fd(), 1, 0, 0, 0, 0) // does not block
		if errno == 0 && taken == 1 {
			break
		}
		if errno != 0 && errno != syscall.EINTR && errno != syscall.EAGAIN && errno != syscall.EBUSY {
			return 0, errno
		}
		runtime.Gosched()
	}
	err := u.wait.Read(u.arrived)
	return u.result, err
}

// take takes the last request's result, if it is there.
func (u *Ring) take(uintptr) bool {
	head := u.word(u.at.cq.head)
	for *head != atomic.LoadUint32(u.word(u.at.cq.tail)) {
		i := *head & *u.word(u.at.cq.mask)
		r := *(*uringResult)(unsafe.Pointer(&u.rings[u.at.cq.results+i*uint32(unsafe.Sizeof(uringResult{}))]))
		atomic.StoreUint32(head, *head+1)
		if r.number == u.number {
			u.result = r.value
			return true
		}
	}
	return false
}

// commit writes b at offset at of f and syncs that part. b must not be on a stack. Unless inline is set,
// a kernel thread makes the write; see writesInline.
func (u *Ring) commit(f *os.File, b []byte, at int64, inline bool) error {
	var flags uint8
	if !inline {
		flags = uringAsync
	}
	for u != nil && !u.refused && len(b) > 0 {
		n, err := u.do(uringEntry{
			op: uringWrite, flags: flags, fd: int32(f.Fd()), offset: uint64(at),
			addr: uint64(uintptr(unsafe.Pointer(&b[0]))), length: uint32(min(len(b), maxCall)), opFlags: unix.RWF_DSYNC,
		})
		runtime.KeepAlive(b)
		runtime.KeepAlive(f)
		errno := syscall.Errno(max(-n, 0))
		switch {
		case err != nil:
			return fmt.Errorf("write and sync: %w", err)
		case errno == syscall.EINTR, errno == syscall.EAGAIN:
		case errno == syscall.ECANCELED: // the submitting thread exited, or the kernel cannot start a worker
			return writeSynced(f, b, at)
		case errno == syscall.EINVAL, errno == syscall.EOPNOTSUPP:
			u.refused = true
		case errno != 0:
			return fmt.Errorf("write and sync: %w", errno)
		default:
			b = b[n:]
			at += int64(n)
		}
	}
	return writeSynced(f, b, at)
}

// maxCall is the most that one call writes.
const maxCall = 1 << 30

// writesInline reports whether submitting a direct write to f returns before its sync. Other file systems
// may sync within the call, which would stop one of Go's processors.
func writesInline(f *os.File) bool {
	var fs unix.Statfs_t
	return unix.Fstatfs(int(f.Fd()), &fs) == nil && (fs.Type == unix.EXT4_SUPER_MAGIC || fs.Type == unix.XFS_SUPER_MAGIC)
}

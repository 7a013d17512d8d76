package background

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// Measure runs work, and returns what the calling goroutine has read from a disk meanwhile. The kernel counts that for
// each thread, so it includes page faults and readahead, and leaves out what the page cache has answered.
func Measure(work func()) Cost {
	const sector, page = 512, 4 << 10
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	began := time.Now()
	before := threadUsage()
	work()
	after := threadUsage()
	bytes := int64(after.Inblock-before.Inblock) * sector //nolint:unconvert // 32 bits on some machines
	waits := int64(after.Nvcsw - before.Nvcsw)            //nolint:unconvert // likewise
	// Long reads count by their bytes. A short one makes the thread wait, and brings at least a page.
	long := (bytes + OperationBytes - 1) / OperationBytes
	short := min(waits, bytes/page)
	return Cost{Operations: max(long, short), Took: time.Since(began)}
}

func threadUsage() (u unix.Rusage) {
	_ = unix.Getrusage(unix.RUSAGE_THREAD, &u) // where it fails, reads are free
	return u
}

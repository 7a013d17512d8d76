package system

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// AdviseHugePages asks for transparent huge pages behind b, which spare most TLB misses and page
// faults of memory that is accessed at random. Many distributions grant them only on request.
func AdviseHugePages(b []byte) {
	skip := int(-uintptr(unsafe.Pointer(unsafe.SliceData(b))) % uintptr(unix.Getpagesize()))
	if skip < len(b) {
		_ = unix.Madvise(b[skip:], unix.MADV_HUGEPAGE) // only advice
	}
}

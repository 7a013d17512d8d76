package replay

import (
	"runtime/debug"
	"testing"
	"unsafe"
)

//go:noinline
func useStack(i int) byte {
	var frame [10 << 10]byte
	return frame[i]
}

// The compiler may optimize growStack away. That changes no result, but costs a short run a tenth of its CPU time.
func TestFunctionBeginsWithAGrownStack(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection may shrink the stack
	var before, after uintptr
	new(Replay).isolate(func() {
		var local byte
		before = uintptr(unsafe.Pointer(&local))
		useStack(0)
		after = uintptr(unsafe.Pointer(&local))
	})
	if before != after {
		t.Error("the stack was copied for a call of 10 KiB")
	}
}

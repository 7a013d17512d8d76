//go:build !linux

package system

import "runtime"

// Yield lets other goroutines run. Long computations call it a few times per millisecond.
func Yield() { runtime.Gosched() }

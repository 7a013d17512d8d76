//go:build !linux

package system

import "runtime"

func yield() { runtime.Gosched() }

//go:build !linux

package vfs

import "errors"

func adviseRandom(uintptr) {}

func readCached(uintptr, []byte, int64) error { return errors.ErrUnsupported }

// ReleaseMapped does nothing on this system.
func ReleaseMapped(uintptr, int64) {}

//go:build !linux

package vfs

import (
	"errors"
	"os"
)

// datasync is fsync where there is nothing cheaper.
func datasync(f *os.File) error { return f.Sync() }

// writeSynced writes b at offset at of f and syncs it.
func writeSynced(f *os.File, b []byte, at int64) error { return WriteThenSync(&osFile{File: f}, b, at) }

// writeBack is not available on this platform.
func writeBack(*os.File, int64, int64) {}

func setDirect(*os.File, bool) error { return errors.ErrUnsupported }

func awaitWriteBack(*os.File, int64) error { return nil }

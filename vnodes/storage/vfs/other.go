//go:build !linux

package vfs

import (
	"errors"
	"os"
)

// What the files for Linux do, as far as other systems can.

// datasync is fsync where there is nothing cheaper.
func datasync(f *os.File) error { return f.Sync() }

// writeSynced writes b at offset at of f and syncs it.
func writeSynced(f *os.File, b []byte, at int64) error { return WriteThenSync(&osFile{File: f}, b, at) }

// writeBack is not available on this platform.
func writeBack(*os.File, int64, int64) {}

func setDirect(*os.File, bool) error { return errors.ErrUnsupported }

func awaitWriteBack(*os.File, int64) error { return nil }

func adviseRandom(uintptr) {}

func readCached(uintptr, []byte, int64) error { return errors.ErrUnsupported }

// ReleaseMapped does nothing on this system.
func ReleaseMapped(uintptr, int64) {}

const canReclaim = false

func orphanSize(*os.File) int64 { return 0 }

// Ring is a placeholder on platforms without io_uring.
type Ring struct{}

// OpenRing returns nil.
func OpenRing() *Ring { return nil }

// Close does nothing.
func (*Ring) Close() error { return nil }

// commit writes b at offset at of f and syncs it.
func (*Ring) commit(f *os.File, b []byte, at int64, _ bool) error { return writeSynced(f, b, at) }

func writesInline(*os.File) bool { return false }

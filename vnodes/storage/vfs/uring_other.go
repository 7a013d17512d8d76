//go:build !linux

package vfs

import "os"

// Ring is a placeholder on platforms without io_uring.
type Ring struct{}

// OpenRing returns nil.
func OpenRing() *Ring { return nil }

// Close does nothing.
func (*Ring) Close() error { return nil }

// commit writes b at offset at of f and syncs it.
func (*Ring) commit(f *os.File, b []byte, at int64, _ bool) error { return writeSynced(f, b, at) }

func writesInline(*os.File) bool { return false }

//go:build !linux

package vfs

import "os"

// Ring is nothing here: it makes the plain calls.
type Ring struct{}

func OpenRing() *Ring { return nil }

func (*Ring) Close() error { return nil }

// commit writes b at offset at of f and syncs it.
func (*Ring) commit(f *os.File, b []byte, at int64) error { return writeSynced(f, b, at) }

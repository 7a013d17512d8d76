//go:build !linux

package vfs

import "os"

// datasync is fsync where there is nothing cheaper.
func datasync(f *os.File) error { return f.Sync() }

// writeSynced writes b at offset at of f and syncs it.
func writeSynced(f *os.File, b []byte, at int64) error { return WriteThenSync(osFile{f}, b, at) }

// writeBack is not available on this platform.
func writeBack(*os.File, int64, int64) {}

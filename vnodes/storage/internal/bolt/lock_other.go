//go:build !(linux || darwin || freebsd || netbsd || openbsd || dragonfly)

package bolt

import "os"

// unlock does nothing: closing f releases bbolt's lock.
func unlock(*os.File) error { return nil }

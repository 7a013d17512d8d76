//go:build !(linux || darwin || freebsd || netbsd || openbsd || dragonfly)

package storage

import "os"

// unlock leaves bbolt's lock on f to f's closing.
func unlock(*os.File) error { return nil }

//go:build !linux

package system

// Reserve does nothing here: a full disk may delay what is written to the file.
func Reserve(string, int64) error { return nil }

//go:build !linux

package system

// AdviseHugePages does nothing on this system.
func AdviseHugePages([]byte) {}

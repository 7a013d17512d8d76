//go:build !linux

package mmap

// Load does nothing on this system.
func Load([]byte) {}

// LoadOnly does nothing on this system.
func LoadOnly([]byte) {}

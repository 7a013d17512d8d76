//go:build !linux

package vfs

import "os"

const canReclaim = false

func orphanSize(*os.File) int64 { return 0 }

//go:build !linux && !windows

package base

import "golang.org/x/sys/unix"

// The calls that read and set how a terminal behaves.
const (
	getTermios = unix.TIOCGETA
	setTermios = unix.TIOCSETA
)

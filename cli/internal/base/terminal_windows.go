package base

import (
	"errors"
	"os"

	"golang.org/x/sys/windows"
)

func isTerminal(f *os.File) bool {
	var mode uint32
	return windows.GetConsoleMode(windows.Handle(f.Fd()), &mode) == nil
}

// takeTerminal is not supported: top prints what it would show.
func takeTerminal(*os.File) (restore func(), err error) { return nil, errors.ErrUnsupported }

func readTerminal(*os.File, []byte) (int, error) { return 0, errors.ErrUnsupported }

func terminalSize(*os.File) (width, height int) { return 0, 0 }

func notifyResized(chan<- os.Signal) {}

//go:build !windows

package base

import (
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// isTerminal asks how the terminal behaves: /dev/null is a character device too.
func isTerminal(f *os.File) bool {
	_, err := unix.IoctlGetTermios(int(f.Fd()), getTermios)
	return err == nil
}

// takeTerminal has keys come one by one, and not shown, until restore.
func takeTerminal(in *os.File) (restore func(), err error) {
	before, err := unix.IoctlGetTermios(int(in.Fd()), getTermios)
	if err != nil {
		return nil, err
	}
	raw := *before
	raw.Lflag &^= unix.ICANON | unix.ECHO | unix.ISIG | unix.IEXTEN
	raw.Iflag &^= unix.IXON | unix.ICRNL
	raw.Cc[unix.VMIN] = 0
	raw.Cc[unix.VTIME] = 1 // a read ends after 0.1 s, so that its goroutine can end
	if err := unix.IoctlSetTermios(int(in.Fd()), setTermios, &raw); err != nil {
		return nil, err
	}
	return func() { _ = unix.IoctlSetTermios(int(in.Fd()), setTermios, before) }, nil
}

// readTerminal is what was pressed; nothing after a while without.
func readTerminal(in *os.File, b []byte) (int, error) {
	n, err := unix.Read(int(in.Fd()), b)
	if err == unix.EINTR || err == unix.EAGAIN { //nolint:errorlint // a bare errno
		err = nil
	}
	return max(n, 0), err
}

// terminalSize is 0 if the terminal does not say.
func terminalSize(out *os.File) (width, height int) {
	w, err := unix.IoctlGetWinsize(int(out.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0, 0
	}
	return int(w.Col), int(w.Row)
}

func notifyResized(c chan<- os.Signal) { signal.Notify(c, syscall.SIGWINCH) }

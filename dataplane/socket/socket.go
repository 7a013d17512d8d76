//go:build !windows

package socket

import (
	"io"
	"net"
	"os"
	"runtime"
	"sync"
	"syscall"
)

// piece is the most bytes that one system call copies. A raw call blocks its processor's
// goroutines and the garbage collector while it runs. Longer transfers yield between pieces.
const piece = 128 << 10

// maxPieces is the most buffers in one vectored write.
const maxPieces = 16

// Conn is a [net.Conn] that uses raw system calls on its socket.
type Conn struct {
	net.Conn
	raw     syscall.RawConn
	in, out half
	one     [1][]byte // what Write writes; under out.mu
}

// half is one direction of a Conn.
type half struct {
	mu     sync.Mutex            // held over a call, also while it waits to read
	move   func(fd uintptr) bool // RawConn callback: reads once into b, or writes pieces; false waits for the poller
	b      []byte
	pieces [][]byte
	n      int
	errno  syscall.Errno
}

// Direct returns c as a *Conn, or c itself if it is not a socket.
func Direct(c net.Conn) net.Conn {
	s, ok := c.(syscall.Conn)
	if !ok {
		return c
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return c
	}
	k := &Conn{Conn: c, raw: raw}
	k.in.move = k.in.read
	k.out.move = k.out.write
	return k
}

// Read implements net.Conn.
func (k *Conn) Read(p []byte) (int, error) {
	k.in.mu.Lock()
	defer k.in.mu.Unlock()
	k.in.b = p[:min(len(p), piece)]
	err := k.raw.Read(k.in.move)
	k.in.b = nil
	switch {
	case err != nil:
		return 0, err
	case k.in.errno != 0:
		return 0, &net.OpError{
			Op: "read", Net: k.LocalAddr().Network(), Source: k.LocalAddr(), Addr: k.RemoteAddr(),
			Err: os.NewSyscallError("read", k.in.errno),
		}
	case k.in.n == 0 && len(p) > 0:
		return 0, io.EOF
	}
	if k.in.n >= piece/2 {
		// This thread may have been the only one to poll the network. Gosched starts another, which
		// serves short requests while this one is busy with a long one.
		runtime.Gosched()
		yield()
	}
	return k.in.n, nil
}

// Write implements net.Conn.
func (k *Conn) Write(p []byte) (int, error) {
	k.out.mu.Lock()
	defer k.out.mu.Unlock()
	k.one[0] = p
	n := k.tryLocked(k.one[:])
	k.one[0] = nil
	if n == len(p) {
		return n, nil
	}
	m, err := k.Conn.Write(p[n:])
	return n + m, err
}

// TryWrite writes as much of pieces as the kernel accepts without blocking, and returns the
// number of bytes. An error is left for Write to report. It waits only for a Write in progress.
func (k *Conn) TryWrite(pieces [][]byte) int {
	k.out.mu.Lock()
	defer k.out.mu.Unlock()
	return k.tryLocked(pieces)
}

func (k *Conn) tryLocked(pieces [][]byte) int {
	k.out.pieces = pieces
	k.out.n = 0
	_ = k.raw.Write(k.out.move)
	k.out.pieces = nil
	return k.out.n
}

func (h *half) read(fd uintptr) bool {
	for {
		h.n, h.errno = readNow(fd, h.b)
		if h.errno != syscall.EINTR {
			return h.errno != syscall.EAGAIN
		}
	}
}

func (h *half) write(fd uintptr) bool {
	written := 0 // of the first piece that is left
	for left := h.pieces; len(left) > 0; {
		var next [maxPieces][]byte
		count, size := 0, 0
		for _, p := range left[:min(len(left), maxPieces)] {
			if count == 0 {
				p = p[written:]
			}
			next[count] = p[:min(len(p), piece-size)]
			size += len(next[count])
			count++
			if size == piece {
				break
			}
		}
		n, errno := writeNow(fd, next[:count])
		h.n += n
		if errno != 0 || n < size {
			break
		}
		for written += n; len(left) > 0 && written >= len(left[0]); left = left[1:] {
			written -= len(left[0])
		}
		if written > 0 && len(left[0]) > piece {
			yield()
		}
	}
	return true // never wait for the poller
}

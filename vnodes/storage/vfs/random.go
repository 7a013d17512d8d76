package vfs

import (
	"errors"
	"os"
	"runtime"
	"sync/atomic"
)

// ErrWouldBlock reports that a read would have to wait for the disk.
var ErrWouldBlock = errors.New("the data is not in memory")

// RandomReader makes small reads at scattered offsets, without readahead. It is safe for concurrent
// use. The file must not be closed during a read.
type RandomReader struct {
	fd       uintptr
	blocking atomic.Bool // the system cannot tell whether a read would wait
	file     *os.File
	misses   *Misses
}

// Misses tells whether most recent reads of a disk's files have missed the page cache. Its updates may be lost.
type Misses struct {
	score  atomic.Int32
	lately atomic.Bool // a read has missed since the last Forget
}

const missesRemembered = 16

func (m *Misses) note(missed bool) {
	if missed {
		m.lately.Store(true)
	}
	if score := m.score.Load(); missed && score < missesRemembered {
		m.score.Store(score + 1)
	} else if !missed && score > 0 {
		m.score.Store(score - 1)
	}
}

// Forget must be called periodically, since reads may cease. It does nothing if one has missed since the last call.
func (m *Misses) Forget() {
	missed := m.lately.Swap(false)
	if !missed {
		m.score.Store(0)
	}
}

// Likely reports whether the next read will probably miss.
func (m *Misses) Likely() bool { return m.score.Load() > missesRemembered/2 }

// NewRandomReader returns a reader of f.
func NewRandomReader(f *os.File, misses *Misses) *RandomReader {
	r := &RandomReader{fd: f.Fd(), file: f, misses: misses}
	adviseRandom(r.fd)
	return r
}

// Read fills b, which is not empty, from an offset. If wait is false, it returns ErrWouldBlock for data
// that is not in the page cache, or probably not: finding out starts the disk's read, which is costly too.
func (r *RandomReader) Read(b []byte, at int64, wait bool) error {
	if !r.blocking.Load() {
		if !wait && r.misses.Likely() {
			return ErrWouldBlock
		}
		err := readCached(r.fd, b, at)
		r.misses.note(errors.Is(err, ErrWouldBlock))
		if wait && errors.Is(err, ErrWouldBlock) {
			// Others can start their reads meanwhile. That is cheaper than blocking a thread for each.
			runtime.Gosched()
			err = readCached(r.fd, b, at)
		}
		switch {
		case err == nil, !wait && errors.Is(err, ErrWouldBlock):
			return err
		case !errors.Is(err, ErrWouldBlock):
			r.blocking.Store(true)
		}
	}
	_, err := r.file.ReadAt(b, at)
	return err
}

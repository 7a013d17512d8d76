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
}

// NewRandomReader returns a reader of f.
func NewRandomReader(f *os.File) *RandomReader {
	r := &RandomReader{fd: f.Fd(), file: f}
	adviseRandom(r.fd)
	return r
}

// Read fills b, which is not empty, from an offset. If wait is false and the data is known not to be
// in the page cache, it starts loading it and returns ErrWouldBlock.
func (r *RandomReader) Read(b []byte, at int64, wait bool) error {
	if !r.blocking.Load() {
		err := readCached(r.fd, b, at)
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

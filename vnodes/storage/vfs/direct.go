package vfs

import (
	"errors"
	"sync"
	"syscall"
	"unsafe"
)

// A log is written once and seldom read, so it bypasses the page cache where the file system allows.
// That saves allocating and writing back pages, and leaves the cache to the records.

// directBlock is the alignment of the offset, length and memory of a direct write.
const directBlock = 4096

// directLog is the state of a file's commits.
type directLog struct {
	begun     bool
	inline    bool   // see writesInline
	buf       []byte // begins with the block that holds end; nil if the file uses the page cache
	end, size int64
}

// directBuffers passes the buffer of one segment on to the next.
var directBuffers = sync.Pool{New: func() any { return new(aligned(directBlock)) }}

func (f *osFile) Close() error {
	if buf := f.direct.buf; buf != nil {
		f.direct.buf = nil
		directBuffers.Put(&buf)
	}
	return f.File.Close()
}

// Commit writes whole blocks. It returns to the page cache for good at the first write that cannot be
// direct.
func (f *osFile) Commit(u *Ring, b []byte, at int64) error {
	d := &f.direct
	if !d.begun && !f.cached {
		f.beginDirect(at)
	}
	if d.buf == nil {
		return u.commit(f.File, b, at, false)
	}
	head := int(at % directBlock)
	used := head + len(b)
	start, length := at-int64(head), (used+directBlock-1)&^(directBlock-1)
	if at == d.end && start+int64(length) <= d.size {
		if length > len(d.buf) {
			old := d.buf
			d.buf = aligned(length + length/2)
			copy(d.buf, old[:head])
		}
		copy(d.buf[head:], b)
		clear(d.buf[used:length])
		if err := u.commit(f.File, d.buf[:length], start, d.inline); !errors.Is(err, syscall.EINVAL) { // else the disk has larger blocks
			copy(d.buf, d.buf[used-used%directBlock:used])
			d.end += int64(len(b))
			return err
		}
	}
	d.buf = nil
	if err := setDirect(f.File, false); err != nil {
		return err
	}
	return u.commit(f.File, b, at, false)
}

// beginDirect prepares direct commits from offset at on, if it can.
func (f *osFile) beginDirect(at int64) {
	f.direct.begun = true
	buf, head := *directBuffers.Get().(*[]byte), at%directBlock
	size, err := f.Size()
	if err == nil {
		_, err = f.ReadAt(buf[:head], at-head)
	}
	if err == nil && setDirect(f.File, true) == nil {
		f.direct.buf, f.direct.end, f.direct.size, f.direct.inline = buf, at, size, writesInline(f.File)
	}
}

// fill writes size bytes of zeros. Its writes are short, because the log's commits queue behind them.
func (f *osFile) fill(size int64) error {
	zeros, at := aligned(int(min(size, 256<<10))), int64(0)
	write := func() error {
		for ; at < size; at += int64(len(zeros)) {
			if _, err := f.WriteAt(zeros[:min(int64(len(zeros)), size-at)], at); err != nil {
				return err
			}
		}
		return nil
	}
	if !f.cached && setDirect(f.File, true) == nil {
		if err := write(); err != nil && !errors.Is(err, syscall.EINVAL) { // else the rest is not aligned
			return err
		}
		if err := setDirect(f.File, false); err != nil {
			return err
		}
	}
	return write()
}

// aligned returns n zeros whose address is a multiple of directBlock.
//
//go:noinline
func aligned(n int) []byte {
	b := make([]byte, n+directBlock) // on the heap, where it does not move
	return b[-uintptr(unsafe.Pointer(&b[0]))%directBlock:][:n]
}

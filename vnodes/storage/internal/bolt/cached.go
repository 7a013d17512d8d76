package bolt

import "github.com/ringcore/ringcore/vnodes/storage/internal/mmap"

// Uncached returns the share of the file that is not in the page cache, from 0 to 1. It reads no page, and so begins no
// transaction.
func (f *File) Uncached() float64 {
	if !mmap.Live { // mmap.File would copy the file
		return 0
	}
	info, err := f.file.Stat()
	if err != nil {
		return 1
	}
	// bbolt extends a file ahead of its use. Those pages were never written, and are never read.
	data, err := mmap.File(f.file, max(info.Size()-2*growBytes, info.Size()/2))
	if err != nil {
		return 1
	}
	defer mmap.Free(data)
	return mmap.Uncached(data)
}

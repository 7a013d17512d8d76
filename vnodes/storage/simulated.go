package storage

// simulatedFS is a vfs.FS whose disk has a capacity in virtual time. It cannot see what a flush reads and writes through
// bbolt or a mapping, and must not make its caller wait under a mutex. So a flush calls it where it holds none.
type simulatedFS interface {
	// AwaitDevice takes the time for so many scattered pages, and for all that was written through the FS.
	AwaitDevice(pages int)
	// MemtableBytes is the default of that option on the simulated machine; 0 if it has none.
	MemtableBytes() int64
}

// awaitDevice does nothing on a real disk. A simulation has little data, so its flushes are charged as in a file that is
// far larger than memory: a scattered page for each record.
func (s *diskStore) awaitDevice(w *flushJob) {
	if fsys, ok := s.disk.fsys.(simulatedFS); ok && w.t != nil && s.mirror == nil {
		fsys.AwaitDevice(w.t.Len())
	}
}

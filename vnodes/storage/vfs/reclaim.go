package vfs

import (
	"os"
	"time"
)

// Reclaimer frees the blocks of deleted files a few at a time. Freeing a large file at once keeps the disk
// busy for tens of milliseconds if the file system discards blocks, and the log's syncs wait behind that.
// A nil Reclaimer leaves it to the file system.
type Reclaimer struct{ files chan *os.File }

const (
	reclaimStep  = 2 << 20
	reclaimPause = 4 * time.Millisecond
	reclaimQueue = 8 // files; further ones are freed at once
)

// NewReclaimer returns a Reclaimer whose owner must call Run.
func NewReclaimer() *Reclaimer { return &Reclaimer{files: make(chan *os.File, reclaimQueue)} }

// Delete calls remove, which must durably remove or replace the file at path and end its use.
func (r *Reclaimer) Delete(path string, remove func() error) error {
	if r == nil || !canReclaim {
		return remove()
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0) // keeps the blocks
	if err != nil {
		return remove()
	}
	if err = remove(); err == nil && orphanSize(f) > reclaimStep {
		select {
		case r.files <- f:
			return nil
		default:
		}
	}
	_ = f.Close() // nothing was written
	return err
}

// Run frees blocks until stop is closed, at once while hurry reports true.
func (r *Reclaimer) Run(stop <-chan struct{}, hurry func() bool) {
	for {
		select {
		case f := <-r.files:
			shrink(f, stop, hurry)
		case <-stop:
			return
		}
	}
}

func shrink(f *os.File, stop <-chan struct{}, hurry func() bool) {
	defer f.Close() //nolint:errcheck // it frees the rest
	for size := orphanSize(f) - reclaimStep; size > 0 && !hurry() && f.Truncate(size) == nil; size -= reclaimStep {
		select {
		case <-time.After(reclaimPause):
		case <-stop:
			return
		}
	}
}

// Close frees what is left. Run and all calls of Delete must have returned.
func (r *Reclaimer) Close() {
	for len(r.files) > 0 {
		_ = (<-r.files).Close() // nothing was written
	}
}

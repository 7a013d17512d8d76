package wal

import (
	"errors"
	"fmt"
	"io"

	"github.com/ringcore/ringcore/internal/platform/datadir"
)

// check is what CheckSegment has last seen.
type check struct {
	segment *segment
	held    datadir.Held
	durable Position
}

// How much CheckSegment reads back: the newest entries, and those around the end that it saw last time.
//
// If an older copy is written over the segment, the entries between the copy's end and the log's end at that moment are gone.
// Reading only the last entry would miss that hole: later entries follow it, and their commit writes the whole last block again.
// If the copy was made before the last check, the hole includes the end that this check saw, or the block before it. If it was
// made later, the hole is found unless the log has since grown by more than newestBytes. Such a log is soon flushed and trimmed.
const (
	newestBytes = 256 << 10
	blockBytes  = 4 << 10
)

// CheckSegment returns an error if the file that takes the entries was deleted, replaced, truncated or overwritten. It
// reads nothing if the log has not grown and the file is untouched since the last call. One goroutine at a time may call it.
func (l *Log) CheckSegment() error {
	l.mu.Lock()
	s := l.active
	l.mu.Unlock()
	before := l.checked
	if before.segment != nil && before.segment != s { // it has been filled since
		l.checked = check{}
		if err := l.readBack(before.segment, before.durable.offset(), 0); err != nil {
			return err
		}
		before = check{}
	}
	if err := s.held.Check(); err != nil && l.isNeeded(s) {
		return err
	}
	durable := l.Durable()
	if durable.Segment() != s.number || durable == before.durable && !before.held.Touched() {
		return nil
	}
	l.checked = check{s, datadir.Hold(s.path), durable} // first, so that the next call sees any change during this one
	return l.readBack(s, before.durable.offset(), durable.offset())
}

// isNeeded is false for a segment that is trimmed. Its file may have been reused.
func (l *Log) isNeeded(s *segment) bool { return s.number >= l.Start().Segment() }

// readBack returns ErrSwapped if the file of s lacks entries before the offset last, which an earlier check has seen, or
// before end. Either may be 0.
func (l *Log) readBack(s *segment, last, end int64) error {
	f, err := l.fsys.Open(s.path)
	if err != nil {
		return nil //nolint:nilerr // it proves nothing
	}
	defer f.Close() //nolint:errcheck // read only
	lacks := s.lacksEntries(f, max(last-blockBytes, end-newestBytes), end) || s.lacksEntries(f, last-blockBytes, last)
	if lacks && l.isNeeded(s) {
		return fmt.Errorf("%s %w", s.path, datadir.ErrSwapped)
	}
	return nil
}

// lacksEntries walks from the entry that ends at end back to offset from, and reports whether a foot or head is invalid.
func (s *segment) lacksEntries(f io.ReaderAt, from, end int64) bool {
	from = max(from, segmentHeader)
	if end <= from {
		return false
	}
	window := make([]byte, end-from)
	_, failed := f.ReadAt(window, from)
	read := func(at, n int64) []byte {
		if at >= from {
			return window[at-from:][:n]
		}
		b := make([]byte, n)
		_, err := f.ReadAt(b, at)
		failed = errors.Join(failed, err)
		return b
	}
	for end > from {
		start, _, ok := decodeFoot(read(end-entryFoot, entryFoot), s.seed, end-entryFoot)
		if ok {
			_, ok = decodeHead(read(start, entryHead), s.seed, start)
		}
		if !ok {
			return failed == nil // a failed read proves nothing
		}
		end = start
	}
	return false
}

// LeaveSegment has all later entries written to a new file. If that cannot be made, the log fails.
func (l *Log) LeaveSegment() error {
	l.mu.Lock()
	next := l.next // it may be gone too
	l.next = nil
	l.mu.Unlock()
	if next != nil {
		_ = next.file.Close() // nothing was written to it
	}
	err := l.fsys.MakeDir(l.dir)
	if err == nil {
		err = l.AwaitSegment(0)
	}
	if err != nil {
		return l.fail(fmt.Errorf("make a segment of the commit log: %w", err))
	}
	l.mu.Lock()
	if l.next != nil { // else an append has begun it
		l.roll()
	}
	l.mu.Unlock()
	return l.Sync()
}

// Fail makes the log refuse all further entries with err.
func (l *Log) Fail(err error) { _ = l.fail(err) }

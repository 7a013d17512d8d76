package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// SegmentSuffix ends the name of a segment's file.
const SegmentSuffix = ".segment"

// tempSuffix marks a segment that is being created.
const tempSuffix = ".tmp"

// MinSegment is the size of the first segment, and of all while disk space is short.
func (l *Log) MinSegment() int64 { return min(1<<20, l.segmentBytes) }

// AwaitSegment waits until a segment is ready for a payload of n bytes. It fails if the disk is
// full for now, or if the log is closed or has failed.
func (l *Log) AwaitSegment(n int) error {
	size := segmentHeader + entrySize + int64(n)
	l.mu.Lock()
	defer l.mu.Unlock()
	for tried := false; ; tried = true {
		switch err := l.usable(); {
		case err != nil:
			return err
		case l.next != nil && size <= l.next.length:
			return nil
		case tried && l.prepareErr != nil:
			return l.prepareErr
		case l.next != nil: // too short: the entry needs a segment of its own length
			l.roll()
		}
		l.prepareSegment(size)
		for l.preparing && l.usable() == nil {
			l.segmentLate.Store(true)
			l.appendMayWait.Store(true)
			l.segmentReady.Wait()
		}
	}
}

// prepareAt is the offset in the active segment from which the next one is made. On a busy disk a long one takes
// seconds. The caller holds mu.
func (l *Log) prepareAt() int64 { return min(l.active.length/2, 1<<20) }

// prepareSegment starts creating the next segment, of at least size bytes. The caller holds mu.
func (l *Log) prepareSegment(size int64) {
	if l.preparing || l.next != nil || l.usable() != nil || l.prepareErr != nil && time.Since(l.prepareErrAt) < retryPause {
		return
	}
	l.preparing = true
	number := l.active.number + 1
	length := max(size, l.nextLength())
	l.wg.Go(func() {
		s, err := l.newSegment(number, length)
		l.mu.Lock()
		l.preparing = false
		l.segmentLate.Store(false)
		l.appendMayWait.Store(false)
		l.next = s
		l.prepareErr = nil
		if err != nil && vfs.IsExhausted(err) {
			l.prepareErr = fmt.Errorf("no room for the commit log: %w", err)
			l.prepareErrAt = time.Now()
			err = nil
		}
		l.segmentReady.Broadcast()
		l.mu.Unlock()
		if err != nil {
			_ = l.fail(fmt.Errorf("make a segment of the commit log: %w", err))
		}
	})
}

// nextLength is twice the active segment's length, limited by free space. The caller holds mu.
func (l *Log) nextLength() int64 {
	length := min(2*l.active.length, l.segmentBytes)
	if l.spaceLeft >= 0 {
		length = min(length, max(l.spaceLeft/segmentShare, l.MinSegment()))
	}
	return length
}

// A segment takes at most 1/segmentShare of the free space.
const segmentShare = 8

// SetSpace tells the log how much disk space it may use. While short, it keeps no spare segments.
func (l *Log) SetSpace(left int64, known, short bool) {
	l.mu.Lock()
	if l.lowSpace && !short {
		l.prepareErr = nil // the disk has room again, so the next write must not fail with this error
	}
	l.lowSpace = short
	l.spaceLeft = -1
	if known {
		l.spaceLeft = max(left, 0)
	}
	l.mu.Unlock()
}

// newSegment creates a segment's file, reusing a spare if possible.
func (l *Log) newSegment(number uint64, length int64) (*segment, error) {
	path := l.segmentPath(number)
	s := &segment{number: number, path: path, length: length, seed: entrySeed(l.id, number)}
	if from := l.takeSpare(length); from != nil {
		err := vfs.RenameDurably(l.fsys, from.path, path)
		if err == nil {
			s.length = from.length
			s.held = datadir.Hold(path)
			s.file, err = l.fsys.Open(path)
		}
		if err == nil {
			return s, nil
		}
		if !errors.Is(err, fs.ErrNotExist) { // else somebody has deleted the spare
			return nil, err
		}
		s.length = length
	}
	f, err := l.fsys.Create(path+tempSuffix, length)
	if err != nil {
		return nil, err
	}
	if err := vfs.RenameDurably(l.fsys, path+tempSuffix, path); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	s.file = f
	s.held = datadir.Hold(path)
	return s, nil
}

// takeSpare removes and returns a spare of at least length bytes; nil if there is none.
func (l *Log) takeSpare(length int64) *segment {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, s := range l.spares() {
		if s.length >= length && s.length <= l.segmentBytes {
			l.old = append(l.old[:i], l.old[i+1:]...)
			return s
		}
	}
	return nil
}

// spares returns the trimmed segments that still have files. The caller holds mu.
func (l *Log) spares() []*segment {
	for i, s := range l.old {
		if s.number >= l.oldest {
			return l.old[:i]
		}
	}
	return l.old
}

// Trim discards the segments before the one that holds p. It first logs that durably, so that
// Open can tell a trimmed segment from a lost one.
func (l *Log) Trim(p Position) error {
	l.mu.Lock()
	oldest := min(p.Segment(), l.active.number)
	before := l.oldest
	l.mu.Unlock()
	if oldest <= before {
		return nil
	}
	payload := binary.BigEndian.AppendUint64(nil, oldest)
	trimmed := make(chan error, 1)
	if _, err := l.Append(trimStream, payload, Checksum(payload), func(err error) { trimmed <- err }); err != nil {
		if errors.Is(err, ErrNoSegment) {
			return nil // the next Trim retries
		}
		return err
	}
	if err := <-trimmed; err != nil {
		return err
	}
	l.mu.Lock()
	l.oldest = max(l.oldest, oldest)
	l.mu.Unlock()
	return l.RemoveSpares()
}

// A log that has begun a segment within busyTime keeps all its spares. It will soon need them, and a new
// segment is written twice: first with zeros.
const busyTime = 3 * time.Second

// RemoveSpares deletes the trimmed segments that are not worth keeping. Call it every few seconds.
func (l *Log) RemoveSpares() error {
	for {
		l.mu.Lock()
		spares := l.spares()
		var total int64
		for _, s := range spares {
			total += s.length
		}
		needed := total <= l.spareBytes || l.spareBytes > 0 && time.Since(l.rolled) < busyTime
		keep := needed && !l.lowSpace && len(spares) > 0 && spares[0].length == l.segmentBytes
		if len(spares) == 0 || keep {
			l.mu.Unlock()
			return nil
		}
		s := spares[0]
		l.old = l.old[1:]
		l.mu.Unlock()
		if err := l.reclaimer.Delete(s.path, func() error { return vfs.RemoveDurably(l.fsys, s.path) }); err != nil {
			return fmt.Errorf("remove a segment of the commit log: %w", err)
		}
	}
}

// retryPause is the delay before creating a segment is retried.
const retryPause = time.Second

func segmentName(number uint64) string { return fmt.Sprintf("%016x%s", number, SegmentSuffix) }

func (l *Log) segmentPath(number uint64) string {
	return filepath.Join(l.dir, segmentName(number))
}

package wal

import (
	"errors"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// Log is the node's log. Everything that is appended while one write and
// its sync are under way is the next write:
//
//	append → group → writer: pwrite, fdatasync, done callbacks
//
// Entries get their positions when they are appended, in segments that lie ready
// on the disk. After the first failed write or sync nothing is tried again: all
// that waits, and all that comes, ends with that error.
type Log struct {
	fsys                     vfs.FS
	dir                      string
	id                       ID
	segmentBytes, spareBytes int64
	log                      *slog.Logger
	cork                     Cork   // may be nil
	wake                     func() // wakes the writer

	durable      atomic.Uint64 // durableEnd
	delay        commitDelay   // the writer's
	uring        *vfs.Ring     // likewise; nil if there is none, as the next
	timer        *timer
	commits      uint          // likewise, as the next
	blockingTime time.Duration // what the last plain call took

	mu           sync.Mutex // held for memory operations only, never over I/O
	work         sync.Cond  // the writer waits for groups, or for the end
	segmentReady sync.Cond  // appenders wait for a segment
	groups       []*group   // not taken by the writer; the last one grows
	freeGroups   []*group   // for use again
	active       *segment   // takes entries
	offset       int64      // in active: of the next entry
	next         *segment   // ready to be the active one, nil if there is none
	old          []*segment // full or ended, oldest first
	oldest       uint64     // number of the first segment that is needed, as far as the log says
	preparing    bool       // the maker runs
	prepareErr   error      // why it could not make the last one, at noRoomAt
	prepareErrAt time.Time
	spaceLeft    int64 // on the disk, beyond what must be left; unknown if negative
	lowSpace     bool  // the disk is: old segments are not kept
	failed       error
	closed       bool

	broken chan struct{}  // closed when failed is set
	wg     sync.WaitGroup // writer, maker
}

// segment is a file of the log.
type segment struct {
	number uint64
	path   string
	length int64
	seed   uint32
	file   vfs.File // closed by the writer when the next segment's first write begins
}

// group is what becomes durable with one write.
type group struct {
	segment *segment
	offset  int64 // where buf goes
	buf     []byte
	acks    []ack
}

// ack is a caller who waits for a group; err is what he gets if that is durable.
type ack struct {
	done func(error)
	err  error
}

// MaxPayload leaves an entry's end inside what a position can tell.
const MaxPayload = math.MaxUint32 - 1<<20

// ErrClosed is returned after Close.
var ErrClosed = errors.New("store is closed")

// ErrNoSegment asks the caller of append to wait by awaitSegment.
var ErrNoSegment = errors.New("no segment is ready")

// Append enters an entry with payload, whose checksum is sum, and returns its
// position. done is called, in the order of all calls of append and after, when
// it is durable or has failed. The error errNoSegment asks for awaitSegment and
// another try; after any error nothing is entered and done is not called.
func (l *Log) Append(stream uint64, payload []byte, sum uint32, done func(error)) (Position, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return 0, err
	}
	size := entrySize + int64(len(payload))
	if l.offset+size > l.active.length {
		if l.next == nil || segmentHeader+size > l.next.length {
			return 0, ErrNoSegment
		}
		l.roll()
	}
	g := l.group()
	g.buf = appendEntry(g.buf, l.active.seed, l.offset, g.offset, stream, payload, sum)
	g.acks = append(g.acks, ack{done: done})
	at := positionOf(l.active.number, l.offset)
	l.offset += size
	if l.next == nil && l.offset > l.active.length/2 {
		l.prepareSegment(0)
	}
	return at, nil
}

// After calls done, with err if the log has not failed, after the callbacks of
// everything appended before. After close it calls it at once.
func (l *Log) After(err error, done func(error)) {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		if err == nil {
			err = ErrClosed
		}
		done(err)
		return
	}
	g := l.group()
	g.acks = append(g.acks, ack{done, err})
	l.mu.Unlock()
}

// Sync waits until everything appended before is durable.
func (l *Log) Sync() error {
	flushed := make(chan error, 1)
	l.After(nil, func(err error) { flushed <- err })
	return <-flushed
}

// usable says why nothing can be appended. The caller holds mu.
func (l *Log) usable() error {
	if l.closed {
		return ErrClosed
	}
	return l.failed
}

// group is the one that grows; if there is none the writer is woken. The caller holds mu.
func (l *Log) group() *group {
	if n := len(l.groups); n > 0 && l.groups[n-1].segment == l.active {
		return l.groups[n-1]
	}
	g := new(group)
	if n := len(l.freeGroups); n > 0 {
		g, l.freeGroups = l.freeGroups[n-1], l.freeGroups[:n-1]
	}
	g.segment, g.offset = l.active, l.offset
	l.groups = append(l.groups, g)
	if l.cork == nil || !l.cork.Keep(l.wake) {
		l.work.Signal()
	}
	return g
}

// roll makes next the active segment. The caller holds mu.
func (l *Log) roll() {
	info := segmentInfo{log: l.id, number: l.next.number, previousEnd: l.offset, oldest: l.oldest}
	l.old = append(l.old, l.active)
	l.active, l.next, l.offset = l.next, nil, 0
	g := l.group()
	g.buf = info.append(g.buf)
	l.offset = segmentHeader
}

// End is where the next entry goes, at the earliest.
func (l *Log) End() Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	return positionOf(l.active.number, l.offset)
}

// Durable is the position before which everything is on the disk.
func (l *Log) Durable() Position { return Position(l.durable.Load()) }

// Start is the position before which the log has been trimmed.
func (l *Log) Start() Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	return positionOf(l.oldest, 0)
}

// ID identifies the log. A log that is lost and created again has another.
func (l *Log) ID() ID { return l.id }

// UsesRing reports whether io_uring is available to the writer.
func (l *Log) UsesRing() bool { return l.uring != nil }

// Failed is closed when the log has failed permanently.
func (l *Log) Failed() <-chan struct{} { return l.broken }

// Err is why the log has failed, nil if it has not.
func (l *Log) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failed
}

// Size is the size of all segments.
func (l *Log) Size() int64 { return l.SizeBefore(MaxPosition) }

// SizeBefore is the size of the segments before that of p.
func (l *Log) SizeBefore(p Position) (total int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.old {
		if s.number < p.Segment() {
			total += s.length
		}
	}
	for _, s := range [...]*segment{l.active, l.next} {
		if s != nil && s.number < p.Segment() {
			total += s.length
		}
	}
	return total
}

// Close waits for what was appended, then gives up the files.
func (l *Log) Close() error {
	l.mu.Lock()
	l.closed = true
	l.work.Signal()
	l.segmentReady.Broadcast()
	l.mu.Unlock()
	l.wg.Wait()
	errs := []error{l.failed, l.active.file.Close(), l.uring.Close(), l.timer.close()}
	if l.next != nil {
		errs = append(errs, l.next.file.Close())
	}
	return errors.Join(errs...)
}

// Cork gathers what a node has to say while somebody works through a batch of requests.
// All methods may be called from any goroutine, and none blocks.
type Cork interface {
	// Hold has what is said written only at Release.
	Hold()
	Release()
	// Keep has wake called when all batches under way have come to an end, or soon; false
	// if there is none.
	Keep(wake func()) bool
}

// Freeze waits until nothing is on its way to the disk and keeps it so.
func (l *Log) Freeze() (thaw func()) {
	for {
		l.mu.Lock()
		if len(l.groups) == 0 && l.Durable() == positionOf(l.active.number, l.offset) {
			return l.mu.Unlock
		}
		l.mu.Unlock()
		_ = l.Sync()
	}
}

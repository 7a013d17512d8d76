package wal

import (
	"cmp"
	"errors"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// Log is a commit log. It is safe for concurrent use. Everything appended during one sync goes
// into the next:
//
//	append → group → writer: pwrite, fdatasync, done callbacks
//
// Entries get their positions when they are appended, in preallocated segments. A failed write or
// sync is never retried: all pending and later appends fail with its error.
type Log struct {
	fsys                     vfs.FS
	dir                      string
	id                       ID
	segmentBytes, spareBytes int64
	log                      *slog.Logger
	cork                     Cork           // may be nil
	reclaimer                *vfs.Reclaimer // may be nil

	segmentLate, appendMayWait atomic.Bool // see SegmentLate and AppendMayWait

	durable      atomic.Uint64 // see Durable
	checked      check         // belongs to the caller of CheckSegment
	timer        commitTimer
	streak       streak
	uring        *vfs.Ring // nil if unavailable; this field and the next two belong to the writer
	commits      uint
	blockingTime time.Duration // duration of the last commit without the ring

	mu           sync.Mutex // held for memory operations only, never over I/O
	work         sync.Cond  // the writer waits for groups, or for the end
	segmentReady sync.Cond  // appenders wait for a segment
	groups       []*group   // not taken by the writer; the last one grows
	active       *segment   // takes entries
	offset       int64      // in active: of the next entry
	rolled       time.Time  // when active was begun
	next         *segment   // ready to be the active one, nil if there is none
	old          []*segment // full or ended, oldest first
	oldest       uint64     // number of the first untrimmed segment
	preparing    bool       // next is being created
	prepareErr   error      // the lack of resources that prevented that
	prepareErrAt time.Time
	spaceLeft    int64 // disk space available to the log; negative if unknown
	lowSpace     bool  // keep no spare segments
	failed       error
	closed       bool

	broken chan struct{}  // closed when failed is set
	wg     sync.WaitGroup // the writer and prepareSegment
}

// SegmentLate reports whether the next segment is slow to be created. Flushes then leave the disk to it.
func (l *Log) SegmentLate() bool { return l.segmentLate.Load() }

// AppendMayWait reports whether an append may have to wait for the next segment.
func (l *Log) AppendMayWait() bool { return l.appendMayWait.Load() }

// lastBytes is the end of a segment that a burst of short appends can fill.
const lastBytes = 256 << 10

// segment is a file of the log.
type segment struct {
	number uint64
	path   string
	length int64
	seed   uint32
	held   datadir.Held // zero for one of an earlier run
	file   vfs.File     // closed by the writer when the next segment's first write begins
}

// group is what becomes durable with one write.
type group struct {
	segment *segment
	offset  int64 // where buf goes
	buf     []byte
	acks    []ack
}

// grow makes room for size more bytes; false if the group is full. append would grow a long buffer in many
// small steps.
func (g *group) grow(size int64) bool {
	need := int64(len(g.buf)) + size
	if need > groupBytes {
		return size == 0
	}
	if need > int64(cap(g.buf)) {
		g.buf = append(make([]byte, 0, min(4*need, groupBytes)), g.buf...)
	}
	return true
}

// ack is a callback that waits for a group. If err is set, it replaces the group's result.
type ack struct {
	done func(error)
	err  error
}

// MaxPayload keeps an entry's end within the 32-bit offset of a Position.
const MaxPayload = math.MaxUint32 - 1<<20

// ErrClosed is returned after Close.
var ErrClosed = errors.New("store is closed")

// ErrNoSegment tells the caller of Append to release its locks, call AwaitSegment and retry.
var ErrNoSegment = errors.New("no segment is ready")

// Append adds an entry without blocking and returns its position. stream must be at least 2, and
// sum is Checksum(payload). done is called when the entry is durable or has failed, in the order
// of all Append and After calls, and must not block. If Append returns an error, such as
// ErrNoSegment, nothing was added and done is not called.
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
	g := l.group(size)
	g.buf = appendEntry(g.buf, l.active.seed, l.offset, g.offset, stream, payload, sum)
	g.acks = append(g.acks, ack{done: done})
	at := positionOf(l.active.number, l.offset)
	l.offset += size
	if l.next == nil && l.offset > l.prepareAt() {
		l.prepareSegment(0)
	}
	if l.preparing && l.offset > l.prepareAt()+l.active.length/8 {
		l.segmentLate.Store(true)
	}
	if l.preparing && l.active.length-l.offset < lastBytes {
		l.appendMayWait.Store(true)
	}
	return at, nil
}

// After calls done after the callbacks of all earlier appends, with err or else the log's
// failure. On a closed log it calls done at once.
func (l *Log) After(err error, done func(error)) {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		done(cmp.Or(err, ErrClosed))
		return
	}
	g := l.group(0)
	g.acks = append(g.acks, ack{done, err})
	l.mu.Unlock()
}

// Sync waits until everything appended before is durable.
func (l *Log) Sync() error {
	flushed := make(chan error, 1)
	l.After(nil, func(err error) { flushed <- err })
	return <-flushed
}

// usable returns an error if the log is closed or has failed. The caller holds mu.
func (l *Log) usable() error {
	if l.closed {
		return ErrClosed
	}
	return l.failed
}

// groupBytes bounds a group of several entries. A sync costs little beside writing that much, and buffers
// of this size can be reused.
const groupBytes = 4 << 20

var freeGroups = sync.Pool{New: func() any { return new(group) }}

// group returns the open group if that has room for size bytes, or starts one and wakes the writer. The
// caller holds mu.
func (l *Log) group(size int64) *group {
	if n := len(l.groups); n > 0 && l.groups[n-1].segment == l.active && l.groups[n-1].grow(size) {
		return l.groups[n-1]
	}
	g := freeGroups.Get().(*group)
	g.segment = l.active
	g.offset = l.offset
	l.groups = append(l.groups, g)
	l.work.Signal()
	return g
}

// roll makes next the active segment. The caller holds mu.
func (l *Log) roll() {
	info := segmentInfo{log: l.id, number: l.next.number, previousEnd: l.offset, oldest: l.oldest}
	l.old = append(l.old, l.active)
	l.active = l.next
	l.next = nil
	l.offset = 0
	l.rolled = time.Now()
	g := l.group(0)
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
func (l *Log) Size() int64 { return l.SizeBetween(0, MaxPosition) }

// SizeBetween is the size of the segments from that of from, up to but without that of to.
func (l *Log) SizeBetween(from, to Position) (total int64) {
	add := func(s *segment) {
		if s != nil && s.number >= from.Segment() && s.number < to.Segment() {
			total += s.length
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.old {
		add(s)
	}
	add(l.active)
	add(l.next)
	return total
}

// Close waits for what was appended, then releases the files.
func (l *Log) Close() error {
	l.mu.Lock()
	l.closed = true
	l.work.Signal()
	l.segmentReady.Broadcast()
	l.mu.Unlock()
	l.wg.Wait()
	errs := []error{l.failed, l.active.file.Close(), l.uring.Close()}
	if l.next != nil {
		errs = append(errs, l.next.file.Close())
	}
	return errors.Join(errs...)
}

// Cork lets a node batch its work with the network's. Its methods are safe for concurrent use
// and do not block.
type Cork interface {
	// Hold buffers replies until Release.
	Hold()
	Release()
	// Keep arranges for wake to be called when the request batches being read have ended, or after a
	// short time. It returns false if none is being read. The log itself does not wait for that.
	Keep(wake func()) bool
}

// Freeze waits until everything is durable, and blocks appends until thaw. It is for crash tests.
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

package wal

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// Options configure a Log. Only Cork, Reclaimer, SpareBytes, Receipt and Beyond may be zero.
type Options struct {
	FS           vfs.FS
	Logger       *slog.Logger
	Cork         Cork
	Reclaimer    *vfs.Reclaimer
	SegmentBytes int64    // segments double in size up to this; a longer entry gets a longer one
	SpareBytes   int64    // total size of trimmed segments that an idle log keeps for reuse; if 0, a busy one keeps none either
	Receipt      string   // what Log.Receipt has last returned
	Beyond       Position // new entries get higher positions than this
}

// replay is the state of reading the log in Open.
type replay struct {
	visit   func(stream uint64, at Position, payload []byte)
	receipt receipt
	buffers sync.Pool // of *[]byte, each for a whole segment

	mu      sync.Mutex
	damages []Damage // in no order
	oldest  uint64   // the highest value of any trim entry
}

// foundSegment is a segment's file at start.
type foundSegment struct {
	number uint64
	path   string
	length int64
	info   segmentInfo
	begun  bool  // info is valid
	end    int64 // where its entries end; 0 if no other segment says so
}

// Open opens or creates the log in dir and returns the damage found in it, in no order.
//
// It calls visit with every entry that may still be needed, in no order and from several
// goroutines; payload is valid only during the call. What it replays is durable. New
// entries go to a new segment.
func Open(dir string, opts Options, visit func(stream uint64, at Position, payload []byte)) (*Log, []Damage, error) {
	if err := opts.FS.MakeDir(dir); err != nil {
		return nil, nil, err
	}
	found, err := findSegments(opts.FS, dir)
	if err != nil {
		return nil, nil, err
	}
	l := &Log{
		fsys: opts.FS, dir: dir, segmentBytes: opts.SegmentBytes, spareBytes: opts.SpareBytes,
		log: opts.Logger, cork: opts.Cork, reclaimer: opts.Reclaimer, broken: make(chan struct{}), spaceLeft: -1, oldest: 1,
	}
	if i := lastBegun(found); i >= 0 {
		l.id = found[i].info.log
		l.oldest = found[i].info.oldest
	} else {
		_, _ = rand.Read(l.id[:]) // never fails
	}
	r := &replay{visit: visit, receipt: parseReceipt([]byte(opts.Receipt), l.id)}
	if err := l.replay(found, r); err != nil {
		return nil, nil, err
	}
	l.oldest = max(l.oldest, r.oldest)
	if err := l.resume(found, max(r.receipt.durable, opts.Beyond).Segment()); err != nil {
		return nil, nil, err
	}
	l.start()
	return l, r.damages, nil
}

// findSegments reads the headers of all segments in dir, in order, and deletes temporary files.
func findSegments(fsys vfs.FS, dir string) ([]foundSegment, error) {
	names, err := fsys.List(dir)
	if err != nil {
		return nil, err
	}
	var found []foundSegment
	for _, name := range names {
		path := filepath.Join(dir, name)
		if strings.HasSuffix(name, tempSuffix) {
			if err := fsys.Remove(path); err != nil {
				return nil, err
			}
			continue
		}
		number, err := strconv.ParseUint(strings.TrimSuffix(name, SegmentSuffix), 16, 64)
		if err != nil || segmentName(number) != name {
			continue // not a segment
		}
		s := foundSegment{number: number, path: path}
		if err := s.readHeader(fsys); err != nil {
			return nil, fmt.Errorf("segment %s: %w", name, err)
		}
		found = append(found, s)
	}
	slices.SortFunc(found, func(a, b foundSegment) int { return cmp.Compare(a.number, b.number) })
	for i := range found[:max(len(found)-1, 0)] {
		if next := &found[i+1]; next.begun && next.number == found[i].number+1 {
			found[i].end = next.info.previousEnd
		}
	}
	return found, nil
}

func (s *foundSegment) readHeader(fsys vfs.FS) (err error) {
	f, err := fsys.Open(s.path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if s.length, err = f.Size(); err != nil || s.length < segmentHeader {
		return err
	}
	b := make([]byte, segmentHeader)
	if _, err := f.ReadAt(b, 0); err != nil {
		return err
	}
	s.info, s.begun = parseHeader(b, s.number)
	return newerHeader(b)
}

func lastBegun(found []foundSegment) int {
	for i := len(found) - 1; i >= 0; i-- {
		if found[i].begun {
			return i
		}
	}
	return -1
}

// replay reads all segments that may be needed, several at a time.
func (l *Log) replay(found []foundSegment, r *replay) error {
	last := lastBegun(found)
	expected := l.oldest
	var readers errgroup.Group
	readers.SetLimit(runtime.GOMAXPROCS(0))
	for i := range found {
		s := &found[i]
		if s.number < l.oldest {
			continue
		}
		// A gap after the last begun segment is harmless: an earlier Open crashed while removing unused
		// segments.
		if s.number > expected && i <= last {
			r.lost(Damage{From: positionOf(expected, 0), To: positionOf(s.number, 0)})
		}
		before := expected - 1
		expected = s.number + 1
		readers.Go(func() error {
			if err := l.read(s, before, i < last, r); err != nil {
				return fmt.Errorf("read segment %d of the commit log: %w", s.number, err)
			}
			return nil
		})
	}
	err := readers.Wait()
	if reached := r.receipt.durable.Segment(); last >= 0 && found[last].number < reached {
		r.lost(Damage{From: positionOf(found[last].number, segmentHeader), To: positionOf(reached+1, 0)})
	}
	for i := range r.damages {
		r.damages[i].narrow(found)
	}
	// Segments that a later entry declared trimmed are not missing.
	r.damages = slices.DeleteFunc(r.damages, func(d Damage) bool { return d.To <= positionOf(r.oldest, 0) })
	return err
}

// narrow corrects a damage that begins with a whole segment only because that one's end was unknown. The entries that were
// read there are not lost.
func (d *Damage) narrow(found []foundSegment) {
	if d.From.offset() != segmentHeader || d.To.Segment() == d.From.Segment() {
		return
	}
	for i := range found {
		if s := &found[i]; s.number == d.From.Segment() && s.end > segmentHeader && s.end <= s.length {
			d.From = positionOf(s.number, s.end)
		}
	}
}

// buffer returns a buffer of n bytes.
func (r *replay) buffer(n int64) []byte {
	if b, ok := r.buffers.Get().(*[]byte); ok && int64(cap(*b)) >= n {
		return (*b)[:n]
	}
	return make([]byte, n)
}

func (r *replay) lost(d ...Damage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.damages = append(r.damages, d...)
}

// read replays one segment; before is the number of the last one found before it.
// followed says that a later one has been begun, so that everything in this one was
// durable.
func (l *Log) read(s *foundSegment, before uint64, followed bool, r *replay) (err error) {
	f, err := l.fsys.Open(s.path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	// A killed process may have left unsynced writes.
	if err := f.Sync(); err != nil {
		return err
	}
	b := r.buffer(s.length)
	defer r.buffers.Put(&b)
	if _, err := f.ReadAt(b, 0); err != nil {
		return err
	}
	scan := segmentScan{number: s.number, seed: entrySeed(l.id, s.number), b: b, visit: r.take}
	if s.end > 0 && s.end <= s.length {
		scan.b = b[:s.end]
		scan.known = true
	}
	switch { // a segment without a valid header has not been begun, or its first write was torn, or it is damaged
	case s.begun:
	case s.length < segmentHeader && followed:
		r.lost(Damage{From: positionOf(before, segmentHeader), To: positionOf(s.number+1, 0)})
		return nil
	case s.length < segmentHeader:
		return nil
	case !followed && scan.nextAfter(0) < 0:
		s.end = 0
		return nil
	default: // the end of the previous segment is unknown now, so any stream may have lost entries there
		r.lost(Damage{From: positionOf(before, segmentHeader), To: positionOf(s.number, segmentHeader)})
	}
	cutShort := s.end > s.length
	s.end = scan.run()
	r.lost(scan.damages...)
	if cutShort || !followed && r.receipt.lacksEnd(s, b, scan.seed, s.end) {
		r.lost(Damage{From: positionOf(s.number, s.end), To: positionOf(s.number+1, 0)})
		s.end = s.length + 1 // the next segment's header says so, and later starts find the loss too
	}
	return nil
}

// take handles an entry that was read.
func (r *replay) take(stream uint64, at Position, payload []byte) {
	if stream != trimStream {
		r.visit(stream, at, payload)
		return
	}
	if len(payload) == 8 {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.oldest = max(r.oldest, binary.BigEndian.Uint64(payload))
	}
}

// resume begins a new segment after those that were found, and after reached, which the log is known to have had. If
// that one is missing, the gap shows the loss to later starts too.
func (l *Log) resume(found []foundSegment, reached uint64) error {
	number := uint64(1)
	var previousEnd int64
	last := lastBegun(found)
	for i := range found {
		s := &found[i]
		if i <= last || s.end > 0 { // begun, or has entries after a damaged header
			l.old = append(l.old, &segment{number: s.number, path: s.path, length: s.length})
			number = s.number + 1
			previousEnd = s.end
			continue
		}
		if err := vfs.RemoveDurably(l.fsys, s.path); err != nil { // never begun
			return err
		}
	}
	if err := l.RemoveSpares(); err != nil {
		return err
	}
	number = max(number, reached+1)
	s, err := l.newSegment(number, l.MinSegment())
	if err != nil {
		return fmt.Errorf("make a segment of the commit log: %w", err)
	}
	info := segmentInfo{log: l.id, number: number, previousEnd: previousEnd, oldest: l.oldest}
	_, err = s.file.WriteAt(info.append(nil), 0)
	if err == nil {
		err = s.file.Sync()
	}
	if err != nil {
		return fmt.Errorf("begin a segment of the commit log: %w", errors.Join(err, s.file.Close()))
	}
	l.active = s
	l.offset = segmentHeader
	l.durable.Store(uint64(positionOf(number, segmentHeader)))
	return nil
}

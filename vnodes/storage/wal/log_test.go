package wal

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const testStream = 2

func testOptions() Options {
	return Options{FS: vfs.OS{}, Logger: slog.New(slog.DiscardHandler), SegmentBytes: 8 << 10, SpareBytes: 1 << 20}
}

// openLog opens a log and returns the payloads that it replayed.
func openLog(t *testing.T, dir string, opts Options) (*Log, map[Position]string, []Damage) {
	t.Helper()
	var mu sync.Mutex
	replayed := make(map[Position]string)
	l, damages, err := Open(dir, opts, func(_ uint64, at Position, payload []byte) {
		mu.Lock()
		defer mu.Unlock()
		replayed[at] = string(payload)
	})
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l, replayed, damages
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// add appends an entry without waiting for the sync.
func add(t *testing.T, l *Log, stream uint64, payload string) Position {
	t.Helper()
	for {
		at, err := l.Append(stream, []byte(payload), Checksum([]byte(payload)), func(error) {})
		if !errors.Is(err, ErrNoSegment) {
			must(t, err)
			return at
		}
		must(t, l.AwaitSegment(len(payload)))
	}
}

// fillTo appends until the log has reached a segment.
func fillTo(t *testing.T, l *Log, segment uint64) map[Position]string {
	t.Helper()
	added := make(map[Position]string)
	for i := 0; l.End().Segment() < segment; i++ {
		payload := fmt.Sprintf("%01000d", i)
		added[add(t, l, testStream, payload)] = payload
	}
	return added
}

func unpaced(int) error { return nil }

// Open replays the entries after a trim at the positions that Append returned.
func TestReplayAfterTrim(t *testing.T) {
	dir, opts := t.TempDir(), testOptions()
	opts.SpareBytes = 0
	l, _, _ := openLog(t, dir, opts)
	want := fillTo(t, l, 5)
	must(t, l.Trim(positionOf(3, 2000)))
	must(t, l.Close())
	maps.DeleteFunc(want, func(at Position, _ string) bool { return at.Segment() < 3 })
	again, got, damages := openLog(t, dir, opts)
	if !maps.Equal(got, want) || len(damages) > 0 || again.ID() != l.ID() {
		t.Errorf("replayed %d entries, want %d; damage %v", len(got), len(want), damages)
	}
}

// A busy log keeps its trimmed segments for reuse, and an idle one only SpareBytes of them.
func TestSparesOfABusyLog(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		opts := testOptions()
		opts.SpareBytes = opts.SegmentBytes
		l, _, _ := openLog(t, t.TempDir(), opts)
		spares := func() int64 { return l.SizeBetween(0, l.Start()) / opts.SegmentBytes }
		fillTo(t, l, 9)
		must(t, l.Trim(positionOf(9, 0)))
		if spares() < 7 { // one may be the next segment already
			t.Errorf("a busy log keeps %d of 8 segments", spares())
		}
		time.Sleep(busyTime) // of the bubble
		if must(t, l.RemoveSpares()); spares() != 1 {
			t.Errorf("an idle log keeps %d segments", spares())
		}
	})
}

// Scrub and Open both find a flipped bit in any part of an entry, and Open names its stream.
func TestDamageNamesItsStream(t *testing.T) {
	const stream, size = 7, 2*scrubBuffer + 1
	for _, offset := range []int{13, entryHead, entryHead + size - 1, entrySize + size - 1} {
		dir := t.TempDir()
		l, _, _ := openLog(t, dir, testOptions())
		at := add(t, l, stream, strings.Repeat("v", size))
		intact := fillTo(t, l, at.Segment()+2)
		must(t, l.Sync())
		if bad, _, err := l.Scrub(unpaced); bad != 0 || err != nil {
			t.Fatalf("scrub of an intact log: %v, %v", bad, err)
		}
		storagetest.FlipBit(t, l.segmentPath(at.Segment()), int(at.offset())+offset)
		if bad, _, err := l.Scrub(unpaced); bad != at || err != nil {
			t.Errorf("offset %d: scrub found %v, %v; want %v", offset, bad, err, at)
		}
		must(t, l.Close())
		_, got, damages := openLog(t, dir, testOptions())
		if !maps.Equal(got, intact) || !slices.Equal(damages, []Damage{{at, at + 1, stream}}) {
			t.Errorf("offset %d: replayed %d of %d; damage %v", offset, len(got), len(intact), damages)
		}
	}
}

// A reused segment that has not been written to yet is stale, not damaged.
func TestScrubBesideNewSegment(t *testing.T) {
	files, opts := storagetest.NewFaultFS(), testOptions()
	opts.FS = files
	l, _, _ := openLog(t, filepath.Join(t.TempDir(), "log"), opts)
	fillTo(t, l, 5)
	must(t, l.Trim(l.End()))
	fillTo(t, l, 6)
	must(t, l.Sync())
	stalled, release := files.Stall("write")
	defer release()
	fillTo(t, l, 7)
	<-stalled
	if header := storagetest.ReadFile(t, l.segmentPath(7))[:segmentHeader]; slices.Max(header) == 0 {
		t.Fatal("the last segment is a new file")
	}
	if bad, _, err := l.Scrub(unpaced); bad != 0 || err != nil {
		t.Errorf("scrub found %v, %v", bad, err)
	}
}

// Segments shrink with the free space.
func TestSegmentsFitFreeSpace(t *testing.T) {
	l := &Log{segmentBytes: 3 << 20, active: &segment{length: 1 << 20}}
	for left, want := range map[int64]int64{-1: 2 << 20, 100 << 20: 2 << 20, 12 << 20: 3 << 19, 5 << 20: 1 << 20, 0: 1 << 20} {
		if l.SetSpace(left, left >= 0, false); l.nextLength() != want {
			t.Errorf("with %d left a segment has %d, want %d", left, l.nextLength(), want)
		}
	}
}

// fillableFS creates no files while it is full.
type fillableFS struct {
	vfs.OS
	full atomic.Bool
}

func (f *fillableFS) Create(path string, size int64) (vfs.File, error) {
	if f.full.Load() {
		return nil, syscall.ENOSPC
	}
	return f.OS.Create(path, size)
}

func TestLogGrowsAsSoonAsTheDiskHasRoomAgain(t *testing.T) {
	const large = 16 << 10 // needs a new segment
	disk, opts := new(fillableFS), testOptions()
	opts.FS = disk
	l, _, _ := openLog(t, t.TempDir(), opts)
	disk.full.Store(true)
	l.SetSpace(0, true, true)
	if err := l.AwaitSegment(large); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("on a full disk: %v, want ENOSPC", err)
	}
	disk.full.Store(false)
	l.SetSpace(1<<30, true, false)
	must(t, l.AwaitSegment(large))
}

// FuzzLogScan reads segments of any content: never a panic.
func FuzzLogScan(f *testing.F) {
	seed := entrySeed(ID{1}, 1)
	segment := (&segmentInfo{log: ID{1}, number: 1}).append(nil)
	for i := range 5 {
		payload := fmt.Appendf(nil, "%034d", i)
		segment = appendEntry(segment, seed, int64(len(segment)), segmentHeader, uint64(2+i), payload, Checksum(payload))
	}
	f.Add(segment, uint32(200), []byte{1}, true)
	f.Add(segment, uint32(130), []byte{0, 0, 0, 0, 0xff, 0xff}, false)
	f.Fuzz(func(t *testing.T, segment []byte, at uint32, patch []byte, known bool) {
		if len(segment) > 0 {
			copy(segment[int(at)%len(segment):], patch)
		}
		s := segmentScan{number: 1, seed: seed, b: segment, known: known, visit: func(uint64, Position, []byte) {}}
		if end := s.run(); end > max(int64(len(segment)), segmentHeader) {
			t.Errorf("ends at %d of %d", end, len(segment))
		}
		_, _ = parseHeader(segment, 1)
	})
}

package storage

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/vnodes/internal/storagetest"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

func TestParseMark(t *testing.T) {
	const total = 1000 << 20
	def := defaultMark{percent: 10, limit: 50 << 20}
	for text, want := range map[string]int64{
		"": 50 << 20, "10%": 100 << 20, "0.5%": total / 200, "0": 1, "0%": 1, "4096": 4096, "1.5KiB": 1536, "2 MiB": 2 << 20,
		"10GiB": 10 << 30, "500MB": 500e6, "3 B": 3, "1kB": 1000, "1TB": 1e12,
		"1.5Ki": 1536, "512Mi": 512 << 20, "10Gi": 10 << 30, "1Ti": 1 << 40,
	} {
		m, err := ParseMark(text)
		if got := m.of(total, def); err != nil || got != want {
			t.Errorf("%q: %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"x", "-1", "-1%", "100%", "10 percent", "NaN", "NaN%", "Inf", "1e30GiB", "%", "GiB", "10GiBB", "Mi", "1i", "1Bi", "512m"} {
		if m, err := ParseMark(text); err == nil {
			t.Errorf("%q is %+v", text, m)
		}
	}
}

// A level ends later than it began, so that it does not come and go.
func TestLevels(t *testing.T) {
	const mib = 1 << 20
	level := Roomy
	for i, c := range []struct {
		free int64
		want Level
	}{
		{100 * mib, Roomy},
		{40 * mib, Roomy},
		{40*mib - 1, Low},
		{41 * mib, Low},
		{45 * mib, Roomy},
		{39 * mib, Low},
		{20*mib - 1, Critical},
		{20 * mib, Critical},
		{22 * mib, Critical},
		{23 * mib, Low},
		{5 * mib, Critical},
		{60 * mib, Roomy},
	} {
		s := Space{Known: true, Free: c.free, Low: 40 * mib, Critical: 20 * mib}
		if level = s.next(level); level != c.want {
			t.Fatalf("step %d: %v with %d free, want %v", i, level, c.free, c.want)
		}
	}
	if got := (&Space{}).next(Critical); got != Roomy {
		t.Errorf("nothing is known, and the level is %v", got)
	}
}

// While space is short everything in memory goes to the files, the log shrinks, and
// old segments are given back. It runs in real time, since flushes take none in virtual time.
func TestFullDiskShortensLog(t *testing.T) {
	dir := testenv.TempDir(t)
	room := storagetest.NewSpaceFS(vfs.OS{})
	d := startDisk(t, dir, Options{FS: room})
	st := createStore(t, d)
	for i := range 300 {
		put(t, st, fmt.Sprint(i), strings.Repeat("v", 10_000), 1)
	}
	room.Free.Store(1)
	storagetest.Until(t, "all is in the files", func() bool { return d.memtableBytes.Load() == 0 })
	storagetest.Until(t, "no old segment is kept", func() bool {
		return d.log.SizeBetween(0, d.log.End()) == 0
	})
	storagetest.Until(t, "the stats have the log's size", func() bool { // the log may still be making its next segment
		return d.Stats().LogBytes == d.log.Size()
	})
	if s := d.Stats(); s.Checkpoints == 0 || s.CheckpointTime == 0 || s.TableBytes != 0 {
		t.Errorf("%+v", s)
	}
}

// A small disk gets a small log.
func TestSmallDiskLimits(t *testing.T) {
	room := storagetest.NewSpaceFS(vfs.OS{})
	d := startDisk(t, testenv.TempDir(t), Options{FS: room})
	if d.opts.SegmentBytes != storagetest.SpaceTotal/32 || d.opts.MemtableBytes != storagetest.SpaceTotal/64 || d.opts.LogBytes != storagetest.SpaceTotal/8 {
		t.Errorf("%+v", d.opts)
	}
}

// The space that is kept is enough for full memtables and a copy of the largest file.
func TestReserve(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		room := storagetest.NewSpaceFS(vfs.OS{})
		d := startDisk(t, testenv.TempDir(t), Options{FS: room, MemtableBytes: 1 << 20, Critical: Mark{Bytes: 1}, Low: Mark{Bytes: 1}})
		st := createStore(t, d)
		least := d.Space().Reserve
		if least < 5<<20 { // twice the memtables at their most, a segment, and what nobody counts
			t.Errorf("%d", least)
		}
		for i := range 4 {
			put(t, st, fmt.Sprint(i), strings.Repeat("v", 1<<20), 1)
		}
		if err := d.Flush(); err != nil {
			t.Fatal(err)
		}
		storagetest.Until(t, "the file is seen", func() bool { return d.Space().Reserve >= least+4<<20 })
		if s := d.Space(); s.Critical != s.Reserve || s.Low != s.Critical || s.Level != Roomy {
			t.Errorf("%+v", s)
		}
	})
}

// The sender says how much it brings: what would leave too little space is refused
// before it comes.
func TestHandoffNeedsRoom(t *testing.T) {
	room := storagetest.NewSpaceFS(vfs.OS{})
	room.Free.Store(30 << 20)
	d := startDisk(t, testenv.TempDir(t), Options{FS: room})
	if err := d.Takes("x", 5<<20); err != nil {
		t.Error(err)
	}
	var refused *SpaceError
	if err := d.Takes("x", 20<<20); !errors.As(err, &refused) || refused.Free != 30<<20 || refused.Need != 50<<20 || !errors.Is(err, ErrDiskFull) {
		t.Errorf("%v", err)
	}
}

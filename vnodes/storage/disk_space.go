package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// Defaults of Options.Low and Options.Critical.
var (
	lowDefault      = defaultMark{percent: 10, limit: 10 << 30}
	criticalDefault = defaultMark{percent: 3, limit: 2 << 30}
)

const (
	// The log takes at most 1/logShare of a small disk, whatever Options say. fitDisk lowers no size
	// below minSize.
	logShare = 8
	minSize  = 1 << 20

	// spaceSlack covers what is not accounted for: directories, the journal, raft's files.
	spaceSlack = 1 << 20

	listEvery = 2 * time.Second        // interval for reading file sizes
	spaceTick = 500 * time.Millisecond // longest interval between checks of free space
)

// diskSpace is the state of the free space monitor.
type diskSpace struct {
	now     atomic.Pointer[Space]
	seen    atomic.Int64 // total memtable size at the last check
	check   chan struct{}
	refused atomic.Int64 // commands, effects, chunks and sessions

	linked  []string // the folders that links lead to; set by recovery
	written sync.Map // paths of the files that may have grown since largest was measured

	// Used by checkSpace only.
	largest     int64 // disk usage of the largest file
	largestPath string
	listed      time.Time // when largest was measured
}

// fitDisk scales the sizes in o down for a small disk.
func (o *Options) fitDisk(dir string) {
	_, total, err := o.FS.Space(dir)
	if err != nil || total <= 0 {
		return
	}
	o.LogBytes = min(o.LogBytes, max(total/logShare, 4*minSize))
	o.SegmentBytes = min(o.SegmentBytes, max(total/(4*logShare), minSize))
	o.MemtableBytes = min(o.MemtableBytes, max(total/(8*logShare), minSize))
}

// Space returns the result of the last check of free space.
func (d *Disk) Space() Space {
	if s := d.space.now.Load(); s != nil {
		return *s
	}
	return Space{}
}

// Writable returns a *SpaceError while free space is critical. doing begins its message.
func (d *Disk) Writable(doing string) error {
	s := d.space.now.Load()
	if s == nil || s.Level < Critical {
		return nil
	}
	d.space.refused.Add(1)
	return &SpaceError{Doing: doing, Free: s.Free, Need: s.clearAt(s.Critical)}
}

// Full reports whether Writable fails.
func (d *Disk) Full() bool {
	s := d.space.now.Load()
	return s != nil && s.Level >= Critical
}

// Takes returns a *SpaceError if receiving size bytes of records would leave less free space than
// the low mark.
func (d *Disk) Takes(doing string, size int64) error {
	s := d.space.now.Load()
	if s == nil || !s.Known {
		return nil
	}
	need := s.Low
	if s.Level >= Low {
		need = s.clearAt(s.Low)
	}
	need += 2 * size // once in the log, and once in the file
	if s.Free >= need {
		return nil
	}
	d.space.refused.Add(1)
	return &SpaceError{Doing: doing, Free: s.Free, Need: need}
}

// clearAt is the free space at which a mark's level ends. The hysteresis prevents flapping.
func (s *Space) clearAt(mark int64) int64 { return mark + max(mark/8, minSize/2) }

// next returns the level for s, given the previous one.
func (s *Space) next(before Level) Level {
	switch {
	case !s.Known:
		return Roomy
	case s.Free < s.Critical || before == Critical && s.Free < s.clearAt(s.Critical):
		return Critical
	case s.Free < s.Low || before >= Low && s.Free < s.clearAt(s.Low):
		return Low
	}
	return Roomy
}

// watchSpace checks free space, and frees what the log no longer needs, until Close.
func (d *Disk) watchSpace() {
	t := time.NewTicker(min(spaceTick, d.opts.FlushAge))
	defer t.Stop()
	for {
		select {
		case <-d.ctx.Done():
			return
		case <-t.C:
		case <-d.space.check:
		}
		d.checkSpace()
		if err := d.log.RemoveSpares(); err != nil {
			d.logger.Warn("an unused file of the commit log could not be deleted to free space", "err", err)
		}
	}
}

// requestSpaceCheck makes watchSpace check now.
func (d *Disk) requestSpaceCheck() { system.Wake(d.space.check) }

// checkSpace measures free space and acts on a change of level. It must not run concurrently.
func (d *Disk) checkSpace() {
	before := d.Space()
	d.space.seen.Store(d.memtableBytes.Load())
	now := d.tightestSpace(before.Level)
	d.log.SetSpace(now.Free-now.Reserve, now.Known, now.Level > Roomy) // first: the log must know of new room before the status does
	d.space.now.Store(&now)
	if now.Level == before.Level {
		return
	}
	d.logLevel(&before, &now)
	if now.Level == Critical || before.Level == Critical {
		d.retryFlushes()
	}
}

// tightestSpace measures the volume of the largest file, which needs room for a rewrite of that. If links lead to
// further volumes, and one of them is at a worse level, it returns that one.
func (d *Disk) tightestSpace(before Level) Space {
	largest := d.space.largestFile(d)
	if len(d.space.linked) == 0 {
		return d.spaceAt(d.dir, largest, before)
	}
	home := d.dir
	if largest > 0 {
		home = filepath.Dir(system.RealPath(d.space.largestPath))
	}
	tightest := d.spaceAt(home, largest, before)
	for _, dir := range append([]string{d.dir}, d.space.linked...) {
		if other := d.spaceAt(dir, 0, before); other.Level > tightest.Level {
			tightest = other
		}
	}
	return tightest
}

// spaceAt measures the volume of dir, which must keep room for a rewrite of so many bytes.
func (d *Disk) spaceAt(dir string, rewrite int64, before Level) Space {
	free, total, err := d.fsys.Space(dir)
	if err != nil {
		return Space{}
	}
	now := Space{Known: true, Free: free, Total: total, Reserve: d.reserve() + rewrite}
	now.Critical = max(d.opts.Critical.of(total, criticalDefault), now.Reserve)
	now.Low = max(d.opts.Low.of(total, lowDefault), now.Critical)
	now.Level = now.next(before)
	return now
}

// logLevel logs a change of the level, once.
func (d *Disk) logLevel(before, now *Space) {
	args := []any{"level", now.Level.String(), "free", now.Free, "low", now.Low, "critical", now.Critical, "total", now.Total}
	switch {
	case now.Level == Critical:
		d.logger.Warn("disk almost full: writes are refused until there is room", args...)
	case now.Level == Low && before.Level == Critical:
		d.logger.Warn("disk has room for writes again; partitions that would move here are still refused", args...)
	case now.Level == Low:
		d.logger.Warn("disk is getting full: partitions that would move here are refused", args...)
	default:
		d.logger.Info("the disk has room again", args...)
	}
}

// retryFlushes cancels the delays after failed flushes and wakes the flushers.
func (d *Disk) retryFlushes() {
	d.mu.Lock()
	for _, s := range d.stores {
		s.notBefore.Store(0)
	}
	d.mu.Unlock()
	d.stallMu.Lock()
	d.flushErr = nil
	d.stall.Broadcast()
	d.stallMu.Unlock()
	d.wake()
}

// reserve is the free space needed to flush all acknowledged writes and trim the log: the
// memtables and a segment for the trim entry. It assumes full
// memtables, so that the level does not fluctuate with them.
func (d *Disk) reserve() int64 {
	tables := max(d.memtableBytes.Load(), d.opts.stallBytes())
	return spaceSlack + 2*tables + d.log.MinSegment()
}

// noteWritten has the file at path measured again.
func (w *diskSpace) noteWritten(path string) { w.written.Store(path, nil) }

// largestFile returns the disk usage of the largest store, cached for listEvery. It measures all files only if that
// one has shrunk or gone.
func (w *diskSpace) largestFile(d *Disk) int64 {
	if time.Since(w.listed) < listEvery {
		return w.largest
	}
	if w.listed.IsZero() || diskUsage(w.largestPath) < w.largest {
		names, err := d.List()
		if err != nil {
			return w.largest
		}
		w.largest = 0
		for _, name := range names {
			w.measure(d.path(name))
		}
	}
	w.listed = time.Now()
	for path := range w.written.Range {
		w.written.Delete(path)
		w.measure(path.(string))
	}
	return w.largest
}

func (w *diskSpace) measure(path string) {
	if size := diskUsage(path); size > w.largest {
		w.largest = size
		w.largestPath = path
	}
}

// diskUsage is 0 for a file that was renamed or dropped.
func diskUsage(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return vfs.Allocated(info)
}

// Level classifies the free space of a disk.
type Level int

// Each level includes the restrictions of the one before.
const (
	Roomy    Level = iota
	Low            // incoming handoffs and backfills are refused
	Critical       // all writes are refused; reads continue
)

func (l Level) String() string {
	switch l {
	case Low:
		return "low"
	case Critical:
		return "critical"
	}
	return "ok"
}

// Space describes the free space of the data directory's disk.
type Space struct {
	Known    bool  // if false, nothing is refused until a write fails
	Free     int64 // bytes that this process may use
	Total    int64
	Low      int64 // threshold of level Low
	Critical int64 // threshold of level Critical; at least Reserve
	Reserve  int64 // needed to flush all memtables and trim the log
	Level    Level
}

// Mark is a threshold of free space, in bytes or as a percentage of the disk. Zero means the
// default.
type Mark struct {
	Bytes   int64
	Percent float64
}

// defaultMark is a percentage of the disk, capped at limit bytes.
type defaultMark struct {
	percent float64
	limit   int64
}

// of is the mark in bytes on a disk of total bytes.
func (m Mark) of(total int64, def defaultMark) int64 {
	switch {
	case m.Bytes > 0:
		return m.Bytes
	case m.Percent > 0:
		return int64(float64(total) * m.Percent / 100)
	}
	return min(int64(float64(total)*def.percent/100), def.limit)
}

// markUnits are the sizes in bytes of the units that ParseMark knows.
var markUnits = map[string]float64{
	"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40,
	"Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30, "Ti": 1 << 40, // as in Kubernetes
	"": 1, "B": 1, "kB": 1e3, "KB": 1e3, "MB": 1e6, "GB": 1e9, "TB": 1e12,
}

// ParseMark reads a Mark: "10%", "10GiB", "10Gi", "500MB", "4096", or "0" for nothing but
// what the node itself needs to finish its work. Empty is the default.
func ParseMark(s string) (Mark, error) {
	bad := func() (Mark, error) {
		return Mark{}, fmt.Errorf("%q: write bytes, as 10GiB or 500MB, or a part of the disk, as 10%%", s)
	}
	text := strings.TrimSpace(s)
	if text == "" {
		return Mark{}, nil
	}
	if number, ok := strings.CutSuffix(text, "%"); ok {
		p, err := strconv.ParseFloat(number, 64)
		if err != nil || !(p >= 0 && p < 100) {
			return bad()
		}
		if p == 0 {
			return Mark{Bytes: 1}, nil
		}
		return Mark{Percent: p}, nil
	}
	number := strings.TrimRight(text, "kKMGTiB")
	unit, known := markUnits[text[len(number):]]
	n, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if !known || err != nil || !(n >= 0 && n*unit < 1<<62) {
		return bad()
	}
	return Mark{Bytes: max(int64(n*unit), 1)}, nil
}

// SpaceError reports work that was refused for lack of disk space. It is safe to retry.
type SpaceError struct {
	Doing string // what was refused
	Free  int64
	Need  int64 // free bytes required
}

func (e *SpaceError) Error() string {
	return fmt.Sprintf("%s: the disk has %s free and needs %s: make room on it, or let another node take partitions; it goes on by itself",
		e.Doing, sizeText(e.Free), sizeText(e.Need))
}

// Is makes a SpaceError match ErrDiskFull.
func (e *SpaceError) Is(target error) bool { return target == ErrDiskFull }

// ErrDiskFull matches every *SpaceError.
var ErrDiskFull = errors.New("the disk is full")

// sizeText formats a size for messages.
func sizeText(n int64) string {
	switch {
	case n < 10<<10:
		return fmt.Sprintf("%d B", n)
	case n < 10<<20:
		return fmt.Sprintf("%d KiB", n>>10)
	case n < 10<<30:
		return fmt.Sprintf("%d MiB", n>>20)
	}
	return fmt.Sprintf("%d GiB", n>>30)
}

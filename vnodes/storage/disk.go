package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/internal/platform/tuning"
	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/internal/writebuffer"
	"github.com/ringcore/ringcore/vnodes/internal/background"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/internal/cache"
	"github.com/ringcore/ringcore/vnodes/storage/internal/memtable"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// Options configure a Disk. Zero means the default.
type Options struct {
	Logger        *slog.Logger  // slog.Default() if nil
	MemtableBytes int64         // total size that triggers a flush; at 1.5 times that Append blocks: a share of the allowed memory
	LogBytes      int64         // log size that triggers a flush: 512 MiB
	SegmentBytes  int64         // size of a log segment: 16 MiB
	OpenFiles     int           // how many files stay open: 128
	FlushAge      time.Duration // a memtable is flushed at one to two times this age, or 20 times later under a light load: 30 s
	Low           Mark          // free space below which partitions do not move here: 10 % of the disk, at most 10 GiB
	Critical      Mark          // free space below which writes are refused: 3 % of the disk, at most 2 GiB
	// WriteBuffer replaces MemtableBytes. If it is larger, LogBytes and the age of a flush grow by the same factor, but not
	// the age under a light load. It may be at most 2 GiB, and a quarter of the allowed memory.
	WriteBuffer int64
	// GCWatermark returns the stamp time below which a store's tombstones may be collected, 0 for
	// none. It is called from any goroutine, and may be nil.
	GCWatermark func(Identity) uint64
	ScrubBytes  int64         // read rate of the scrub, per second: 16 MiB
	ScrubPause  time.Duration // minimum pause between scrub passes: 20 s

	// Damaged is called when a flush or the scrub finds a store damaged. still reports whether name
	// still refers to that store. Damaged must not block or call the Disk.
	Damaged func(name string, still func() bool, err error)

	// Receipt is what Disk.Receipt has last returned, or nil. With it, a commit log that has lost its end counts as damaged.
	Receipt []byte
	// Creating, if not nil, is called before a store's file is created. An error fails that.
	Creating func(name string) error

	// Note, if not nil, durably stores a note for each name, or deletes that if the value is nil. It must not use the
	// stores' folders. Notes is all that it has stored; an empty one says only that the file must exist. With these, a
	// file that is missing or older than the Disk has left it counts as damaged.
	Note  func(changes map[string][]byte) error
	Notes map[string][]byte
	// Incomplete, if not nil, is asked by OpenDisk about each store that lacks acknowledged writes although its file can be
	// read. If it returns nil, the store goes on with the writes before the first lost one. Else Open fails with its error.
	Incomplete func(name string, id Identity, why error) error

	Cork Cork // may be nil

	FS  vfs.FS       // the operating system's if nil
	Off fastpath.Off // set by tests

	Budget  *background.Budget            // paces the reads that no caller waits for: background.DefaultIOPS
	Expires map[string]background.Expires // by the name of the service; the records of other services never expire
}

// Cork batches the replies that follow a sync of the log.
type Cork = wal.Cork

// Disk is a Storage with one bbolt file and one memtable per store, and one commit log for all. A
// write is durable once the log is synced. Flushers later move it from the memtable to the file,
// after which the log can be trimmed:
//
//	Append → log, memtable → done → flush → file → log trimmed
//
// OpenDisk rebuilds the memtables from the log.
type Disk struct {
	dir           string
	opts          Options
	ageFactor     float64 // by which Options.WriteBuffer has multiplied the age of a flush
	usualLogBytes int64   // Options.LogBytes without that
	tuning        tuning.Storage
	logger        *slog.Logger
	fsys          vfs.FS
	log           *wal.Log
	blocks        *memtable.Pool // of the memtables
	cache         *cache.Cache
	index         bolt.Index
	reclaimer     *vfs.Reclaimer
	clock         atomic.Int64 // logical time, for evicting the least recently used files
	open          atomic.Int64 // files that are open
	memtableBytes atomic.Int64 // bytes in all memtables
	newest        uint64       // the newest time in a store when the disk was opened
	accepted      []string     // see AcceptedLosses
	notes         *notes
	space         diskSpace
	counts        flushCounts
	ticks         atomic.Int64 // of the valve
	valve         *pressure.Valve

	flushWaiters atomic.Int32  // callers of Flush
	pinnedLog    atomic.Uint64 // position from which failed or blocked stores pin the log; set by nextFlush
	scrubs       scrubCounts
	watched      watchlist
	unswapped    map[string]datadir.Held // the stores' files as CheckStores has last seen them
	appended     atomic.Bool             // since the last tick
	oversized    atomic.Bool             // a memtable has grown beyond its share since the last nextFlush
	inUse        atomic.Bool             // there was an append within FlushAge

	kick        chan struct{}   // wakes a flusher
	tooManyOpen chan struct{}   // wakes tick to evict files
	ctx         context.Context // ended by Close
	stop        context.CancelFunc
	wg          sync.WaitGroup // flushers, tick, watchSpace, scrub, reclaimer, releasePages

	stallMu     sync.Mutex
	stall       sync.Cond // on stallMu: memtables have shrunk, or waiting has become pointless
	flushErr    error     // the lack of disk space or descriptors that stops flushes
	stallClosed bool

	mu     sync.Mutex            // held for map operations, never over I/O
	stores map[string]*diskStore // by name: open stores, and those with unflushed records
	// listed has the names that recovery has found, or that stores have got since. With each is a position of the log that
	// its file is known to cover.
	listed  map[string]wal.Position
	busy    map[*diskStore]bool // being written by a flusher
	blocked map[string]*blocked // what cannot be opened, by name
	closed  bool
}

// Valve returns the back-pressure of this disk: how fast it may be written while its flushes are behind.
func (d *Disk) Valve() *pressure.Valve { return d.valve }

// blocked is a store that cannot be opened because acknowledged writes would be missing.
type blocked struct {
	err  error
	from wal.Position // the log is kept from here for a later replay; MaxPosition if not

	missing bool   // it has a note, and no file
	stream  uint64 // the id of its noted file, if the log is kept for that
}

// The indexes of all files take at most 1/indexShare of the allowed memory.
const indexShare = 16

// logDir is the directory of the log, beside those of the services.
const logDir = "log"

// OpenDisk opens or creates the storage in dir and replays its log. No other process may use dir.
func OpenDisk(dir string, opts Options) (*Disk, error) {
	d, err := recoverDisk(dir, opts)
	if err != nil {
		return nil, err
	}
	for range flushers {
		d.wg.Go(d.runFlusher)
	}
	d.wg.Go(d.tick)
	d.wg.Go(d.watchSpace)
	d.wg.Go(d.scrub)
	d.wg.Go(func() { d.reclaimer.Run(d.ctx.Done(), func() bool { return d.Space().Level != Roomy }) })
	d.wg.Go(d.releasePages)
	return d, nil
}

// recoverDisk is OpenDisk without the background work: only the log runs.
func recoverDisk(dir string, opts Options) (*Disk, error) {
	if fsys, ok := opts.FS.(simulatedFS); ok {
		opts.MemtableBytes = cmp.Or(opts.MemtableBytes, fsys.MemtableBytes())
	}
	thresholds := tuning.Of(opts.FS)
	opts.FlushAge = cmp.Or(opts.FlushAge, thresholds.FlushAge)
	d := &Disk{
		dir: dir, opts: opts.withDefaults(), kick: make(chan struct{}, 1), tooManyOpen: make(chan struct{}, 1),
		stores: make(map[string]*diskStore), busy: make(map[*diskStore]bool), blocked: make(map[string]*blocked),
		listed: make(map[string]wal.Position), tuning: thresholds,
	}
	d.ctx, d.stop = context.WithCancel(context.Background())
	shares := writebuffer.Shares(opts.WriteBuffer, memory.Allowed())
	if opts.MemtableBytes != 0 {
		shares = memory.Shares{Tables: opts.MemtableBytes, Cache: opts.MemtableBytes / 2}
	}
	huge := shares.Ample() && !opts.Off.Has(fastpath.HugePages)
	d.blocks = memtable.NewPool(huge)
	d.notes = newNotes(&opts)
	d.reclaimer = vfs.NewReclaimer()
	d.logger = d.opts.Logger
	d.fsys = d.opts.FS
	d.stall.L = &d.stallMu
	d.space.check = make(chan struct{}, 1)
	if err := d.fsys.MakeDir(dir); err != nil {
		return nil, fmt.Errorf("open storage: %w", err)
	}
	d.chooseSizes()
	d.blocks.SetLimit(d.opts.stallBytes())
	d.valve = pressure.NewValve(d.opts.MemtableBytes, &d.memtableBytes)
	r, err := d.newRecovery()
	if err != nil {
		return nil, fmt.Errorf("open storage: %w", err)
	}
	if err := r.run(); err != nil {
		return nil, fmt.Errorf("open storage: commit log: %w", err)
	}
	d.cache = cache.New(shares.Cache, huge)
	d.index.Room.Store(memory.Allowed() / indexShare)
	d.index.Off = opts.Off.Has(fastpath.PageIndex)
	if err := r.finish(); err != nil {
		return nil, errors.Join(fmt.Errorf("open storage: %w", err), d.Close())
	}
	d.checkSpace()
	return d, nil
}

func (o Options) withDefaults() Options {
	o.MemtableBytes = cmp.Or(o.MemtableBytes, memory.Share(memory.Allowed()).Tables)
	o.LogBytes = cmp.Or(o.LogBytes, 512<<20)
	o.SegmentBytes = cmp.Or(o.SegmentBytes, 16<<20)
	o.OpenFiles = cmp.Or(o.OpenFiles, 128)
	o.FlushAge = cmp.Or(o.FlushAge, 30*time.Second)
	o.ScrubBytes = cmp.Or(o.ScrubBytes, 16<<20)
	o.ScrubPause = cmp.Or(o.ScrubPause, 20*time.Second)
	o.Budget = cmp.Or(o.Budget, background.NewBudget(0))
	o.Logger = cmp.Or(o.Logger, slog.Default())
	if o.Creating == nil {
		o.Creating = func(string) error { return nil }
	}
	if o.FS == nil {
		o.FS = vfs.OS{Off: o.Off}
	}
	return o
}

func (d *Disk) watermark(id Identity) uint64 {
	if d.opts.GCWatermark == nil {
		return 0
	}
	return d.opts.GCWatermark(id)
}

// MaxTimeAtOpen is the newest stamp time in any store when the disk was opened.
func (d *Disk) MaxTimeAtOpen() uint64 { return d.newest }

// Failed is closed when the log has failed. No write is acknowledged until a restart.
func (d *Disk) Failed() <-chan struct{} { return d.log.Failed() }

// Err is why the log has failed, nil if it has not.
func (d *Disk) Err() error { return d.log.Err() }

// Flush writes everything appended so far to the stores' files.
func (d *Disk) Flush() error {
	d.flushWaiters.Add(1)
	defer d.flushWaiters.Add(-1)
	stores := d.allStores()
	errs := make([]error, len(stores))
	var workers errgroup.Group
	workers.SetLimit(2 * flushers)
	for i, s := range stores {
		workers.Go(func() error {
			if err := s.flush(); !errors.Is(err, ErrClosed) {
				errs[i] = err
			}
			return nil
		})
	}
	_ = workers.Wait() // errs has all errors, not only the first
	return errors.Join(errs...)
}

func (d *Disk) allStores() []*diskStore {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Values(d.stores))
}

// Close flushes all stores and closes their files and the log. Stores that are still open fail
// from then on.
func (d *Disk) Close() error {
	d.mu.Lock()
	if d.closed {
		d.mu.Unlock()
		return ErrClosed
	}
	d.closed = true
	d.mu.Unlock()
	d.stallMu.Lock()
	d.stallClosed = true
	d.stall.Broadcast()
	d.stallMu.Unlock()
	d.stop()
	d.wg.Wait()
	errs := []error{d.Flush(), d.trim(), d.notes.advance(d.flushed)} // before the memtables are freed: trim consults them
	if err := d.log.Err(); errors.Is(err, datadir.ErrSwapped) {
		errs = []error{err} // each store would repeat it
	}
	stores := d.allStores()
	for _, s := range stores {
		_ = s.markClosed() // its user may have done so
		errs = append(errs, s.file.close(s))
		s.freeMemtables()
	}
	d.blocks.Close()
	d.cache.Close()
	d.reclaimer.Close()
	errs = append(errs, d.log.Close())
	return errors.Join(errs...)
}

// flushCounts counts background flushes.
type flushCounts struct {
	done   atomic.Int64
	failed atomic.Int64
	took   atomic.Int64 // total duration in ns
}

// add counts a flush that ended with err.
func (c *flushCounts) add(begun time.Time, err error) {
	if err == nil {
		c.done.Add(1)
	} else {
		c.failed.Add(1)
	}
	c.took.Add(int64(time.Since(begun)))
}

// DiskStats are a Disk's state and counters.
type DiskStats struct {
	Space             Space
	Refused           int64 // requests refused for lack of space
	LogEnd            wal.Position
	LogBytes          int64
	LogByRing         bool // the log is written through io_uring
	TableBytes        int64
	OpenFiles         int64
	Checkpoints       int64 // successful background flushes
	CheckpointsFailed int64
	CheckpointTime    time.Duration // total duration of background flushes
	LogErr            error         // why the log has failed, nil if it has not
	FailedStores      []FailedStore // sorted by name
}

// FailedStore is a store that takes no more writes.
type FailedStore struct {
	Name string
	Err  error
}

// Stats returns the current state and counters.
func (d *Disk) Stats() DiskStats {
	return DiskStats{
		Space: d.Space(), Refused: d.space.refused.Load(), TableBytes: d.memtableBytes.Load(), OpenFiles: d.open.Load(),
		LogEnd: d.log.End(), LogBytes: d.log.Size(), LogByRing: d.log.UsesRing(), LogErr: d.log.Err(),
		Checkpoints: d.counts.done.Load(), CheckpointsFailed: d.counts.failed.Load(),
		CheckpointTime: time.Duration(d.counts.took.Load()), FailedStores: d.failedStores(),
	}
}

// CommitTimes returns the latency of the log's commits.
func (d *Disk) CommitTimes() wal.CommitTimes { return d.log.CommitTimes() }

// failedStores lists the stores that accept no more writes.
func (d *Disk) failedStores() []FailedStore {
	d.mu.Lock()
	defer d.mu.Unlock()
	var failed []FailedStore
	for name, s := range d.stores {
		s.mu.RLock()
		if s.failed != nil {
			failed = append(failed, FailedStore{Name: name, Err: s.failed})
		}
		s.mu.RUnlock()
	}
	slices.SortFunc(failed, func(a, b FailedStore) int { return strings.Compare(a.Name, b.Name) })
	return failed
}

// Freeze stops all flushes and log writes until thaw is called, so that a copy of the
// directory shows what a crash would leave. It is for crash tests.
func (d *Disk) Freeze() (thaw func()) {
	stores := d.allStores()
	for _, s := range stores {
		s.flushMu.Lock()
	}
	thawLog := d.log.Freeze()
	return func() {
		thawLog()
		for _, s := range stores {
			s.flushMu.Unlock()
		}
	}
}

// Freeze is Disk.Freeze for the journal.
func (j *Journal) Freeze() (thaw func()) {
	if j.file == nil {
		return func() {}
	}
	return j.file.Freeze()
}

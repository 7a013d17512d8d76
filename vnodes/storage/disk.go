package storage

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// Options say how a Disk runs; zero means default.
type Options struct {
	Logger        *slog.Logger  // slog.Default() if nil
	MemtableBytes int64         // memory of records that are not in their files yet: 192 MiB; at half as much again Append waits
	LogBytes      int64         // of the log, beyond which it is shortened: 512 MiB
	SegmentBytes  int64         // of the log's segments: 16 MiB
	OpenFiles     int           // how many files stay open: 128
	FlushAge      time.Duration // after which, or up to twice as long, records are in their file: 30 s
	Low           Mark          // free room below which partitions do not move here: 10 % of the disk, at most 10 GiB
	Critical      Mark          // free room below which writes are refused: 3 % of the disk, at most 2 GiB
	// GCWatermark is the time of the stamps below which a store's tombstones are needed by
	// nobody any more; 0 for none. It is asked from any goroutine. Nil: always 0.
	GCWatermark func(Identity) uint64
	ScrubBytes  int64         // that the scrub reads in a second: 16 MiB
	ScrubPause  time.Duration // least rest between two passes of the scrub: 20 s

	// Damaged is told of a store that was found damaged, by a checkpoint or by the
	// scrub. The store has to be quarantined while still says that it is the one meant.
	// It must not block, nor call the Disk.
	Damaged func(name string, still func() bool, err error)

	Cork Cork // of who answers what the log has made durable; none if nil

	FS vfs.FS // the operating system's if nil
}

// Cork batches the replies that follow a sync of the log.
type Cork = wal.Cork

// Disk is a Storage of one bbolt file per store and one log in front of them all.
// A write is durable when the log is synced, one sync for whatever has come from
// all stores meanwhile. Then its records are in the store's table, in memory, from
// which checkpoints write them into the file, after which the log can be shortened:
//
//	Append → log, table → done → checkpoint → file → log trimmed
//
// When it opens it fills the tables from the log again.
type Disk struct {
	dir           string
	opts          Options
	logger        *slog.Logger
	fsys          vfs.FS
	log           *wal.Log
	blocks        *blockPool   // of the tables
	clock         atomic.Int64 // rises now and then: says which files were used last
	open          atomic.Int64 // files that are open
	memtableBytes atomic.Int64 // bytes in all tables
	newest        uint64       // the newest time in a store when the disk was opened
	space         diskSpace
	counts        flushCounts

	flushWaiters atomic.Int32  // those who wait for a checkpoint of all stores
	pinnedLog    atomic.Uint64 // the position from which the log is kept whatever checkpoints do, as due last saw it
	scrubs       scrubCounts

	kick        chan struct{}  // wakes a keeper
	tooManyOpen chan struct{}  // too many files are open
	stop        chan struct{}  // closed by Close
	wg          sync.WaitGroup // keepers, ticker, watcher of the room

	stallMu     sync.Mutex
	stall       sync.Cond // on roomMu: tables have shrunk, or nothing more will be taken
	flushErr    error     // why checkpoints do not get on: there is no room on the disk
	stallClosed bool

	mu      sync.Mutex            // held for map operations, never over I/O
	stores  map[string]*diskStore // by name: those that are open, and those with records that are not in their file
	busy    map[*diskStore]bool   // being written by a keeper
	blocked map[string]*blocked   // what cannot be opened, by name
	closed  bool
}

// blocked is a store that lacks some of what it acknowledged.
type blocked struct {
	err  error
	from wal.Position // the log is kept from here: it may be asked again
}

// logDir is the folder of the log, beside those of the services.
const logDir = "log"

// OpenDisk opens the storage under dir, which is made if it is not there, and
// reads its log. No other process may use dir.
func OpenDisk(dir string, opts Options) (*Disk, error) {
	d := &Disk{
		dir: dir, opts: opts.withDefaults(), kick: make(chan struct{}, 1), tooManyOpen: make(chan struct{}, 1), stop: make(chan struct{}),
		stores: make(map[string]*diskStore), busy: make(map[*diskStore]bool), blocked: make(map[string]*blocked),
	}
	d.blocks = newBlockPool()
	d.logger, d.fsys, d.stall.L = d.opts.Logger, d.opts.FS, &d.stallMu
	d.space.check = make(chan struct{}, 1)
	if err := d.fsys.MakeDir(dir); err != nil {
		return nil, fmt.Errorf("open storage: %w", err)
	}
	d.opts.fitDisk(dir)
	r, err := d.newRecovery()
	if err != nil {
		return nil, fmt.Errorf("open storage: %w", err)
	}
	log, damages, err := wal.Open(filepath.Join(dir, logDir), wal.Options{
		FS: d.fsys, Logger: d.logger, Cork: d.opts.Cork, SegmentBytes: d.opts.SegmentBytes, SpareBytes: d.opts.LogBytes / 4,
	}, r.replay)
	if err != nil {
		return nil, fmt.Errorf("open storage: commit log: %w", err)
	}
	d.log = log
	r.finish(damages)
	d.checkSpace()
	for range flushers {
		d.wg.Go(d.runFlusher)
	}
	d.wg.Go(d.tick)
	d.wg.Go(d.watchSpace)
	d.wg.Go(d.scrub)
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
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	if o.FS == nil {
		o.FS = vfs.OS{}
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

// Failed is closed when the log has failed: nothing more is acknowledged until
// the process starts anew. Err says why.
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

// Close writes everything into the files and gives them and the log up. Stores
// that are still open fail from then on.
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
	close(d.stop)
	d.wg.Wait()
	errs := []error{d.Flush(), d.trim()} // while the tables say what is not in their files
	stores := d.allStores()
	for _, s := range stores {
		_ = s.markClosed() // its user may have done so
		errs = append(errs, s.file.close(s))
		s.freeMemtables()
	}
	d.blocks.close()
	errs = append(errs, d.log.Close())
	return errors.Join(errs...)
}

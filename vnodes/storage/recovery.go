package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// recovery fills the memtables of a Disk's stores from the log, when it is opened.
type recovery struct {
	disk   *Disk
	byFile map[uint64]*diskStore // made before the log is read, then only read
	traces map[uint64]*trace     // likewise; by the noted file's id

	mu      sync.Mutex // guards damages and each trace during the replay
	damages []wal.Damage

	accepted []*diskStore // those that go on without some writes
}

// newRecovery reads the state of every store file.
func (d *Disk) newRecovery() (*recovery, error) {
	if err := d.removeTempFiles(); err != nil {
		return nil, err
	}
	if err := system.Walk(d.dir, d.prepare); err != nil {
		return nil, err
	}
	names, err := d.listFiles()
	if err != nil {
		return nil, err
	}
	if err := d.checkDistinct(names); err != nil {
		return nil, err
	}
	r := &recovery{disk: d, byFile: make(map[uint64]*diskStore), traces: make(map[uint64]*trace)}
	var readers errgroup.Group
	readers.SetLimit(8)
	for _, name := range names {
		readers.Go(func() error {
			r.add(name)
			return nil
		})
	}
	err = readers.Wait()
	r.traceSuspects()
	return r, err
}

// prepare is called for each folder and file before the log is replayed. It syncs the folders, and notes those that
// links lead to: they may be on other volumes.
func (d *Disk) prepare(path string, e fs.DirEntry) error {
	linked := system.IsLink(path)
	if !linked && !e.IsDir() {
		return nil
	}
	folder := path
	if !e.IsDir() {
		target := system.RealPath(path)
		_ = d.fsys.Remove(target + tempSuffix) // a rewrite may have left it, and the next one would overwrite it
		folder = filepath.Dir(target)
	}
	if linked && !slices.Contains(d.space.linked, folder) {
		d.space.linked = append(d.space.linked, folder)
	}
	return d.fsys.SyncDir(folder)
}

// checkDistinct refuses links that give one file two names. It would look like two copies of a store, which is damage.
func (d *Disk) checkDistinct(names []string) error {
	if len(d.space.linked) == 0 {
		return nil
	}
	byTarget := make(map[string]string)
	for _, name := range names {
		target := system.RealPath(d.path(name))
		if other, twice := byTarget[target]; twice {
			return fmt.Errorf("%w: %s and %s are the same file: let a single link lead to it, and keep its target outside %s",
				system.ErrBadLink, other, name, d.dir)
		}
		byTarget[target] = name
	}
	return nil
}

// syncedState syncs a file and reads its state. A killed process may have left unsynced writes,
// and the log must not be trimmed on the strength of those.
func (d *Disk) syncedState(name string) (state fileState, err error) {
	f, err := d.fsys.Open(d.path(name))
	if err != nil {
		return state, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := f.Sync(); err != nil {
		return state, fmt.Errorf("sync: %w", err)
	}
	size, err := f.Size()
	if err != nil {
		return state, err
	}
	return decodeFileState(bolt.ReadMeta(f, size, bolt.StateKey))
}

// add registers the file under name for replay.
func (r *recovery) add(name string) {
	state, err := r.disk.syncedState(name)
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	r.disk.listed[name] = state.covered
	if err != nil {
		// Block it: it may become readable later, but will have missed the replay.
		b := &blocked{err: fmt.Errorf("read its state: %w", err)}
		if errors.Is(err, ErrCorrupt) && !isIOError(err) {
			b.from = wal.MaxPosition
		}
		r.disk.blocked[name] = b
		return
	}
	if twin := r.byFile[state.file]; twin != nil {
		r.block(twin, fmt.Errorf("%w: %s is a copy of it", ErrCorrupt, name))
		r.block(&diskStore{name: name, state: state}, fmt.Errorf("%w: %s is a copy of it", ErrCorrupt, twin.name))
		return
	}
	s := r.disk.newStore(name)
	s.state = state
	r.byFile[state.file] = s
}

// isIOError tells a failed read from bad content.
func isIOError(err error) bool {
	_, ok := errors.AsType[*fs.PathError](err)
	return ok
}

// block makes Open fail for s.
func (r *recovery) block(s *diskStore, err error) {
	r.disk.blocked[s.name] = &blocked{err: err, from: s.state.covered}
}

// replay applies a log entry, unless its store was dropped or has flushed it.
func (r *recovery) replay(file uint64, at wal.Position, payload []byte) {
	r.follow(file, at)
	s := r.byFile[file]
	if s == nil || at < s.state.covered {
		return
	}
	writes, err := ParseWrites(payload)
	if err != nil { // despite a valid checksum
		r.mu.Lock()
		defer r.mu.Unlock()
		r.damages = append(r.damages, wal.Damage{From: at, To: at + 1, Stream: file})
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range writes {
		s.active.Replay(writes[i].Key, &writes[i].Record, at)
		s.maxTime = max(s.maxTime, writes[i].Record.Stamp.Time)
	}
}

// run opens the log, replays it, and decides which stores are complete.
func (r *recovery) run() error {
	damages, err := r.disk.openLog(0, r.replay)
	if err != nil {
		return err
	}
	r.damages = append(r.damages, damages...)
	return r.judge()
}

// openLog sets d.log, which continues beyond the position ahead.
func (d *Disk) openLog(ahead wal.Position, visit func(file uint64, at wal.Position, payload []byte)) (damages []wal.Damage, err error) {
	d.log, damages, err = wal.Open(filepath.Join(d.dir, logDir), wal.Options{
		FS: d.fsys, Logger: d.logger, Cork: d.opts.Cork, Reclaimer: d.reclaimer,
		SegmentBytes: d.opts.SegmentBytes, SpareBytes: d.opts.LogBytes / 4, Receipt: string(d.opts.Receipt), Beyond: ahead,
	}, visit)
	return damages, err
}

// finish registers the stores with replayed records.
func (r *recovery) finish() error {
	d := r.disk
	r.removeStraySchedules()
	for name, b := range d.blocked {
		d.logger.Error("a partition's file lacks writes that this node has acknowledged, and is not served: see ringcore cluster status", "name", name, "err", b.err)
	}
	for _, s := range r.byFile {
		d.newest = max(d.newest, s.maxTime, s.state.maxTime)
		if d.blocked[s.name] != nil {
			s.active.free()
			continue
		}
		if s.active.First() != 0 {
			s.since.Store(time.Now().UnixNano())
			s.pending.Store(s.active.Bytes())
			d.memtableBytes.Add(s.active.Bytes())
			d.stores[s.name] = s
			d.watched.add(s)
		}
	}
	r.startAnew()
	return r.noteFiles()
}

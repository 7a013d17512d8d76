package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/pressure"
	"github.com/ringcore/ringcore/vnodes/internal/background"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

const (
	scrubFirst = 2 * time.Second // after the start, before the first pass
	scrubTries = 3               // attempts at a changing file; the last one blocks its flushes
)

// scrubCounts are what the scrub has read.
type scrubCounts struct{ records, bytes, passes atomic.Int64 }

// Scrubbed counts what the scrub has read since the disk was opened.
func (d *Disk) Scrubbed() (records, size, passes int64) {
	return d.scrubs.records.Load(), d.scrubs.bytes.Load(), d.scrubs.passes.Load()
}

// Verify scrubs one store's file at full speed. Damage is returned as found and also
// reported to Options.Damaged; err means that the check could not be made.
func (d *Disk) Verify(name string) (found, err error) { return d.scrubFile(name, nil) }

// scrub verifies all files and the log repeatedly, at a limited rate, until Close.
func (d *Disk) scrub() {
	pass := d.scrubber(time.Now())
	for rest := scrubFirst; system.Sleep(d.ctx, rest); {
		began := time.Now()
		if err := pass(began); err != nil && !errors.Is(err, errStopped) {
			d.logger.Warn("the check of the files for damage (scrub) has ended early, and begins again at its next turn", "err", err)
		}
		d.scrubs.passes.Add(1)
		rest = max(d.opts.ScrubPause, 4*time.Since(began))
	}
}

// scrubber returns a function that makes one pass. It skips a log that was trimmed lately: the cure
// for its damage is a flush, and all its records are about to get one.
func (d *Disk) scrubber(trimmed time.Time) func(now time.Time) error {
	start := d.log.Start()
	var rotation scrubRotation
	return func(now time.Time) error {
		if at := d.log.Start(); at != start {
			start = at
			trimmed = now
		}
		return d.scrubPass(&rotation, now.Sub(trimmed) > 2*d.opts.FlushAge)
	}
}

var errStopped = errors.New("the disk is closing")

// Scrub verifies all files and the log once. Damage is reported to Options.Damaged.
func (d *Disk) Scrub() error { return d.scrubPass(new(scrubRotation), true) }

func (d *Disk) scrubPass(rotation *scrubRotation, withLog bool) error {
	names, err := d.listFiles()
	if err != nil {
		return err
	}
	pace := &scrubLimiter{disk: d, began: time.Now()}
	names = rotation.pick(d, names)
	for i, name := range names {
		found, err := d.scrubFile(name, pace)
		if err != nil {
			rotation.retry(names[i:]...)
			return err
		}
		if found == nil {
			continue
		}
		rotation.retry(name)
		if s := d.storeNamed(name); s != nil {
			s.restoreFile()
		}
	}
	if !withLog {
		return nil
	}
	return d.scrubLog(pace)
}

// scrubFile verifies one file. It reports and returns damage as found; err ends the pass.
func (d *Disk) scrubFile(name string, pace *scrubLimiter) (found, err error) {
	for try := 1; ; try++ {
		// A large file would change again, and the last attempt would take the whole disk. That is left for damage.
		disturbed := try > 1 || d.tuning.ScrubInSteps
		if s := d.storeNamed(name); disturbed && s != nil && pace != nil && s.IsLarge() {
			if err := s.scrubInSteps(pace); !errors.Is(err, ErrCorrupt) {
				return nil, nil
			}
			try = scrubTries
		}
		found, again, err := d.scrubOnce(name, pace, try == scrubTries)
		if err != nil || !again {
			return found, err
		}
	}
}

// scrubOnce reads the file without a transaction, which would keep bbolt from reusing pages. A
// concurrent update can therefore look like damage, in which case again is true. The last attempt
// blocks flushes and runs at full speed.
func (d *Disk) scrubOnce(name string, pace *scrubLimiter, last bool) (found error, again bool, err error) {
	if s := d.storeNamed(name); s != nil && last {
		s.lockFlush()
		defer s.flushMu.Unlock()
		pace = nil
	}
	f, err := os.Open(d.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil // dropped since
	}
	if err != nil {
		return nil, false, fmt.Errorf("scrub %s: %w", name, err)
	}
	defer f.Close() //nolint:errcheck // it was only read
	info, changed, found, err := d.checkLive(f, pace)
	if err != nil {
		return nil, false, fmt.Errorf("scrub %s: %w", name, err)
	}
	still := func() bool {
		now, err := os.Stat(d.path(name))
		return err == nil && os.SameFile(now, info)
	}
	switch {
	case errors.Is(found, errStopped) || d.stopping():
		return nil, false, errStopped
	case found == nil:
		return nil, false, nil
	case (changed || !still()) && !last: // a file that was replaced is being truncated
		return found, true, nil
	}
	if still() && d.opts.Damaged != nil {
		d.opts.Damaged(name, still, fmt.Errorf("scrub of %s: %w", name, found))
	}
	return found, false, nil
}

// liveFile is a store's file, which a flush may update at any moment.
type liveFile interface {
	io.ReaderAt
	Stat() (fs.FileInfo, error)
}

// checkLive verifies f. If an update was committed meanwhile, changed is true and found proves nothing.
func (d *Disk) checkLive(f liveFile, pace *scrubLimiter) (info fs.FileInfo, changed bool, found, err error) {
	// The meta page comes first: a size from before its commit would make the file look truncated.
	before := bolt.Commit(f)
	if info, err = f.Stat(); err != nil {
		return nil, false, nil, err
	}
	found = bolt.Check(&pacedReader{f, pace}, info.Size(), func() { d.scrubs.records.Add(1) })
	return info, bolt.Commit(f) != before, found, nil
}

func (d *Disk) stopping() bool { return d.ctx.Err() != nil }

// scrubLimiter limits one pass to Options.ScrubBytes.
type scrubLimiter struct {
	disk  *Disk
	began time.Time
	done  int64
	y     yielder
}

// wait accounts for n bytes read, and sleeps if the pass is ahead of its rate.
func (p *scrubLimiter) wait(n int) error {
	if p.disk.stopping() {
		return errStopped
	}
	p.done += int64(n)
	p.disk.scrubs.bytes.Add(int64(n))
	p.y.yield(n)
	due := pressure.Rate(p.disk.opts.ScrubBytes).TimeFor(pressure.Debt(p.done))
	if ahead := due - time.Since(p.began); ahead > 10*time.Millisecond && !system.Sleep(p.disk.ctx, ahead) {
		return errStopped
	}
	return nil
}

// pacedReader limits reads by pace and by the budget, unless pace is nil.
type pacedReader struct {
	r    io.ReaderAt
	pace *scrubLimiter
}

func (p *pacedReader) ReadAt(b []byte, at int64) (n int, err error) {
	if p.pace == nil {
		return p.r.ReadAt(b, at)
	}
	cost := background.Measure(func() { n, err = p.r.ReadAt(b, at) })
	p.pace.disk.budget().Spend(p.pace.disk.ctx, cost)
	if err == nil {
		if err := p.pace.wait(n); err != nil {
			return 0, err // bolt.Check ignores the error of a read that brought enough
		}
	}
	return n, err
}

// scrubLog verifies the log. Its records are also in the memtables, so a flush makes a
// damaged segment unnecessary.
func (d *Disk) scrubLog(pace *scrubLimiter) error {
	unpaid := 0
	bad, path, err := d.log.Scrub(func(n int) error {
		unpaid += n // all of it counts, since the log is written past the page cache
		d.budget().Spend(d.ctx, background.Cost{Operations: int64(unpaid / background.OperationBytes)})
		unpaid %= background.OperationBytes
		return pace.wait(n)
	})
	if bad == 0 {
		return err
	}
	d.logger.Warn("a file of the commit log is damaged; its writes are being flushed from memory, which makes it unnecessary: check the disk",
		"position", bad.String(), "file", path)
	return errors.Join(d.Flush(), d.trim())
}

// Quarantined is a damaged store whose file was set aside for Salvage.
type Quarantined struct {
	name string       // the store's former name
	path string       // the file's current path
	file uint64       // its id in the log, 0 if that is not known
	from wal.Position // if kept, the log is pinned here until ReleaseLog
	kept bool
}

// IsForeign reports whether the file is known to hold other data than the store id: that of another cluster, service or
// partition. Such a file was copied there by mistake, and nothing of it may be salvaged.
func (a *Quarantined) IsForeign(id Identity) bool {
	found, err := peekIdentity(a.path)
	if err != nil {
		return false
	}
	return found.ClusterID != id.ClusterID || found.Service != id.Service || found.Partition != id.Partition
}

// damaged reports s to Options.Damaged.
func (d *Disk) damaged(s *diskStore, name string, err error) {
	if d.opts.Damaged != nil {
		d.opts.Damaged(name, func() bool { return d.storeNamed(name) == s }, err)
	}
}

// storeNamed is the store that is known under name, nil if there is none.
func (d *Disk) storeNamed(name string) *diskStore {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stores[name]
}

// Corrupt returns the errors of the stores that cannot be opened because of damage.
func (d *Disk) Corrupt() map[string]error {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := make(map[string]error)
	for name, b := range d.blocked {
		if errors.Is(b.err, ErrCorrupt) {
			all[name] = b.err
		}
	}
	return all
}

// Quarantine closes the store under name and durably renames its file, replacing an earlier
// quarantined one. Its log entries are kept until ReleaseLog; after a restart, until the next
// trim.
func (d *Disk) Quarantine(name string) (*Quarantined, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	a := &Quarantined{name: name, path: d.path(name) + quarantineSuffix}
	s := d.storeNamed(name)
	if s != nil {
		_ = s.markClosed() // its user may have done so
		_ = d.log.Sync()   // runs pending callbacks
		s.dropping.Store(true)
		s.lockFlush()
		defer s.flushMu.Unlock()
		_ = s.file.close(s) // it is damaged
		a.file = s.ID()
		d.removeSchedule(a.file)
		a.from, a.kept = s.oldestUnflushed()
	} else if state, err := peekState(d.path(name)); err == nil {
		a.file = state.file
	} else {
		a = d.FindQuarantined(name) // an earlier attempt may have renamed it
	}
	d.mu.Lock()
	if b := d.blocked[name]; b != nil && b.from != wal.MaxPosition {
		a.from = b.from
		a.kept = true
		a.file = cmp.Or(b.stream, a.file)
	}
	d.mu.Unlock()
	if err := d.notes.forget(name); err != nil {
		return nil, fmt.Errorf("quarantine %s: %w", name, err)
	}
	err := vfs.RenameDurably(d.fsys, d.path(name), a.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("quarantine %s: %w", name, err)
	}
	d.mu.Lock()
	delete(d.blocked, name)
	delete(d.listed, name)
	if d.stores[name] == s {
		delete(d.stores, name)
	}
	if a.kept {
		d.blocked[name+quarantineSuffix] = &blocked{err: ErrCorrupt, from: a.from}
	}
	d.mu.Unlock()
	if s != nil {
		d.freed(s.freeMemtables()) // last: until now they pinned the log
	}
	return a, nil
}

// FindQuarantined returns the store that was quarantined under name before a restart.
func (d *Disk) FindQuarantined(name string) *Quarantined {
	a := &Quarantined{name: name, path: d.path(name) + quarantineSuffix}
	if state, err := peekState(a.path); err == nil {
		a.file = state.file
		a.from = state.covered
	}
	return a
}

// ReleaseLog allows the log entries of a to be trimmed.
func (d *Disk) ReleaseLog(a *Quarantined) error {
	d.mu.Lock()
	delete(d.blocked, a.name+quarantineSuffix)
	d.mu.Unlock()
	return d.trim()
}

// RemoveQuarantined deletes the quarantined file of name, if there is one.
func (d *Disk) RemoveQuarantined(name string) error {
	return vfs.RemoveDurably(d.fsys, d.path(name)+quarantineSuffix)
}

// ListQuarantined returns the former names of the quarantined files, sorted.
func (d *Disk) ListQuarantined() ([]string, error) {
	return d.files(func(name string) (string, bool) { return strings.CutSuffix(name, quarantineSuffix) })
}

// HasQuarantined reports whether a file that was under name is quarantined.
func (d *Disk) HasQuarantined(name string) bool { return d.Has(name + quarantineSuffix) }

// Has reports whether there is a file under name.
func (d *Disk) Has(name string) bool {
	_, err := os.Lstat(d.path(name))
	return err == nil
}

// Salvage calls take with the records of a quarantined store whose checksums match, from its file
// and from the log. They come in no order and include old versions, so the caller must merge
// them. The file's records with keys of 16 KiB or more are not found.
func (d *Disk) Salvage(a *Quarantined, take func([]Write) error) error {
	err := bolt.Salvage(a.path, func(found []bolt.Found) error {
		writes := make([]Write, len(found))
		for i, f := range found {
			writes[i] = Write(f)
		}
		return take(writes)
	})
	if err != nil || a.file == 0 {
		return err
	}
	return d.log.Scan(a.file, a.from, func(_ wal.Position, payload []byte) error {
		if writes, err := ParseWrites(payload); err == nil {
			return take(writes)
		}
		return nil
	})
}

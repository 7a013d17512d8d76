package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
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
			d.logger.Warn("scrub ended early", "err", err)
		}
		d.scrubs.passes.Add(1)
		rest = max(d.opts.ScrubPause, 4*time.Since(began))
	}
}

// scrubber returns a function that makes one pass. It skips a log that was trimmed lately: the cure
// for its damage is a flush, and all its records are about to get one.
func (d *Disk) scrubber(trimmed time.Time) func(now time.Time) error {
	start := d.log.Start()
	return func(now time.Time) error {
		if at := d.log.Start(); at != start {
			start, trimmed = at, now
		}
		return d.scrubPass(now.Sub(trimmed) > 2*d.opts.FlushAge)
	}
}

var errStopped = errors.New("the disk is closing")

// Scrub verifies all files and the log once. Damage is reported to Options.Damaged.
func (d *Disk) Scrub() error { return d.scrubPass(true) }

func (d *Disk) scrubPass(withLog bool) error {
	names, err := d.List()
	if err != nil {
		return err
	}
	pace := &scrubLimiter{disk: d, began: time.Now()}
	for _, name := range names {
		found, err := d.scrubFile(name, pace)
		if err != nil {
			return err
		}
		if s := d.storeNamed(name); found != nil && s != nil {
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
	due := time.Duration(float64(p.done) / float64(p.disk.opts.ScrubBytes) * float64(time.Second))
	if ahead := due - time.Since(p.began); ahead > 10*time.Millisecond && !system.Sleep(p.disk.ctx, ahead) {
		return errStopped
	}
	return nil
}

// pacedReader limits reads by pace, unless that is nil.
type pacedReader struct {
	r    io.ReaderAt
	pace *scrubLimiter
}

func (p *pacedReader) ReadAt(b []byte, at int64) (int, error) {
	n, err := p.r.ReadAt(b, at)
	if p.pace != nil && err == nil {
		if err := p.pace.wait(n); err != nil {
			return 0, err // bolt.Check ignores the error of a read that brought enough
		}
	}
	return n, err
}

// scrubLog verifies the log. Its records are also in the memtables, so a flush makes a
// damaged segment unnecessary.
func (d *Disk) scrubLog(pace *scrubLimiter) error {
	bad, path, err := d.log.Scrub(pace.wait)
	if bad == 0 {
		return err
	}
	d.logger.Warn("segment of the commit log is damaged; all stores are written to their files",
		"position", bad.String(), "file", path)
	return errors.Join(d.Flush(), d.trim())
}

package env

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/storage"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// An Env lives with one number of partitions. A resize opens a second one, with a directory of its own, and neither
// ever sees a ring or a transfer of the other's size.

// dirOf is the directory of the vnodes under ring r. base is that of a cluster that was never resized.
func dirOf(base string, r *ring.Ring) string {
	if r.Resized() == 0 {
		return base
	}
	return base + "-" + strconv.Itoa(r.Q())
}

// dirsAbove returns the directories of all rings of more than q partitions.
func dirsAbove(base string, q int) (dirs []string) {
	for q *= 2; q <= ring.MaxPartitions; q *= 2 {
		dirs = append(dirs, base+"-"+strconv.Itoa(q))
	}
	return dirs
}

// heldIn returns the newest epoch that is pinned in any of dirs, which are closed and may be half deleted.
func heldIn(dirs ...string) (newest ring.Epoch) {
	for _, dir := range dirs {
		held, _ := journal.ReadEpoch(filepath.Join(dir, journal.File))
		newest = max(newest, held)
	}
	return newest
}

// HeldEpoch returns the newest epoch that closed vnodes have acted on, at any size of the ring.
func HeldEpoch(base string) (newest ring.Epoch, err error) {
	for _, dir := range append(dirsAbove(base, ring.MinPartitions), base) {
		held, failed := journal.ReadEpoch(filepath.Join(dir, journal.File))
		newest = max(newest, held)
		err = errors.Join(err, failed)
	}
	return newest, err
}

// sizedRings is the newest ring of one size.
type sizedRings struct {
	Rings
	last atomic.Pointer[ring.Ring]
}

func (s *sizedRings) Ring() *ring.Ring {
	last := s.last.Load()
	r := s.Rings.Ring()
	if r == last || r.Q() != last.Q() {
		return last
	}
	s.last.CompareAndSwap(last, r)
	return r
}

// Fetch fails for an epoch after the switch, which Ring never reaches.
func (s *sizedRings) Fetch(ctx context.Context, epoch ring.Epoch, from ring.NodeID) error {
	err := s.Rings.Fetch(ctx, epoch, from)
	if err == nil && s.Rings.Ring().Q() != s.Ring().Q() && s.Ring().Epoch < epoch {
		err = errors.New("the ring has been resized")
	}
	return err
}

// sizedTransfers has no sessions while the ring is of another size.
type sizedTransfers struct {
	Transfers
	rings Rings
	q     int
}

func (s sizedTransfers) Sessions() []journal.Session {
	all := s.Transfers.Sessions() // before the ring, so that none of them is newer than that
	if s.rings.Ring().Q() == s.q {
		return all
	}
	return nil
}

// OpenNext opens an empty Env for the ring that the resize of r leads to. openFiles is as in Config.
func (e *Env) OpenNext(r *ring.Ring, openFiles int) (*Env, error) {
	future := r.Divided(r.Epoch, 0)
	future.Policy.Split = ring.Split{To: future.Q(), Phase: ring.Sealed} // its tombstones stay
	cfg := e.Config
	cfg.Dir = e.base
	cfg.Fresh = true
	cfg.OpenFiles = openFiles
	if err := e.removeDir(dirOf(e.base, future)); err != nil {
		return nil, err
	}
	next, err := open(cfg, future)
	if err != nil {
		return nil, err
	}
	next.Successor = true
	next.Warnings = e.Warnings
	// The switch waits until no member has hints, so there are no leases to know of.
	changes := []storage.Change{{Key: journal.NewcomerKey}, storage.Raise(journal.RemovedKey, e.Journal.Uint64(journal.RemovedKey))}
	for _, svc := range e.Listed {
		changes = append(changes, storage.Change{Key: journal.ReplicasPrefix + svc.Name, Value: []byte(strconv.Itoa(svc.N))})
		next.Services[svc.ID].N = svc.N
	}
	if err := <-next.Journal.Apply(changes...); err != nil {
		next.Stop()
		return nil, errors.Join(err, next.Close())
	}
	return next, nil
}

// RemoveOtherSizes deletes the directories of all other numbers of partitions. None may be open.
func (e *Env) RemoveOtherSizes() error {
	var errs []error
	for _, dir := range append(dirsAbove(e.base, ring.MinPartitions), e.base) {
		if dir != e.Config.Dir {
			errs = append(errs, e.removeDir(dir))
		}
	}
	return errors.Join(errs...)
}

// Files are freed in steps, because freeing a large one at once stalls the syncs of the commit log.
const (
	freeStep  = 8 << 20
	freePause = 4 * time.Millisecond
)

// removeDir deletes dir with all that is in it, unless that has served under a newer ring: then the metadata is an old copy.
func (e *Env) removeDir(dir string) error {
	if _, err := os.Stat(dir); e.Config.Memory || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if held := heldIn(dir); held > e.Rings.Ring().Epoch {
		return fmt.Errorf("%s has records of epoch %d, which is newer than this node's metadata", dir, held)
	}
	files := e.Config.Files
	if files == nil {
		files = vfs.OS{}
	}
	err := datadir.Remove(dir, func(path string) error {
		if info, err := os.Stat(path); err == nil {
			for size := info.Size() - freeStep; size > 0; size -= freeStep {
				if err := os.Truncate(path, size); err != nil {
					break // the rest is freed at once
				}
				if !system.Sleep(e.Ctx, freePause) {
					return e.Ctx.Err()
				}
			}
		}
		return files.Remove(path)
	})
	if err == nil {
		err = files.SyncDir(filepath.Dir(dir))
	}
	if err != nil {
		return fmt.Errorf("delete %s: %w", dir, err)
	}
	return nil
}

package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/internal/platform/system"
)

const lockFile = "LOCK"

// dataDir is a node's data directory, locked.
type dataDir struct {
	path  string
	held  datadir.Held
	locks []lockedFile
	marks *datadir.Marks // set by load

	mu    sync.Mutex // held to write node.json
	saved identity   // what that holds, with the marks
	file  datadir.Held
}

// lockedFile is an open file or directory that is locked until unlock is called with it.
type lockedFile struct {
	*os.File
	unlock func(*os.File) error
}

// openDir makes the directory if need be and locks it.
func openDir(path string) (*dataDir, error) {
	for _, name := range []string{identityFile, "clusters"} {
		if err := datadir.CheckLinks(filepath.Join(path, name)); err != nil {
			return nil, fmt.Errorf("data directory: %w", err)
		}
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, unusableDirError(err)
	}
	d := &dataDir{path: path, held: datadir.Hold(path)}
	if err := d.lock(); err != nil {
		return nil, errors.Join(err, d.close())
	}
	return d, nil
}

// lock locks the directory itself, because the file LOCK may be deleted under a running node. It locks that file too, for
// earlier releases, and for systems that cannot lock a directory.
func (d *dataDir) lock() error {
	inUse := func(err error) error {
		return fmt.Errorf("data directory %s is in use by another process: stop that one, or give this node a directory of its own (%w)", d.path, err)
	}
	if dir, err := os.Open(d.path); err == nil {
		if err := d.keepLocked(dir, system.LockDir, system.UnlockDir); errors.Is(err, syscall.EWOULDBLOCK) {
			return inUse(err)
		}
	}
	f, err := os.OpenFile(filepath.Join(d.path, lockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return unusableDirError(err)
	}
	if err := d.keepLocked(f, system.Lock, system.Unlock); err != nil {
		return inUse(err)
	}
	return nil
}

// keepLocked locks f until close. If it cannot, it closes f.
func (d *dataDir) keepLocked(f *os.File, lock, unlock func(*os.File) error) error {
	if err := lock(f); err != nil {
		return errors.Join(err, f.Close())
	}
	d.locks = append(d.locks, lockedFile{f, unlock})
	return nil
}

func (d *dataDir) close() (err error) {
	for _, f := range d.locks {
		err = errors.Join(err, f.unlock(f.File), f.Close())
	}
	return err
}

// unusableDirError adds advice to an error from creating or writing the data directory.
func unusableDirError(err error) error {
	if errors.Is(err, syscall.ENOTDIR) {
		return fmt.Errorf("data directory: %w: a file has that name; choose another one", err)
	}
	return fmt.Errorf("data directory: %w; choose one that user %d may write to", err, os.Geteuid())
}

// newNodeAdvice is the advice for a data directory that cannot be used. A node cannot know that the others still have
// its data, and without --join it would create a second cluster.
func newNodeAdvice(dir string) string {
	return "start a new node with --join and another, empty data directory. Keep the files in " + dir + " until you have checked that the cluster has all its data"
}

// cluster is the folder of one cluster's metadata and vnodes. It is never used
// for another cluster.
func (d *dataDir) cluster(id string) string { return filepath.Join(d.path, "clusters", id) }

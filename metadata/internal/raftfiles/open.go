package raftfiles

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/internal/platform/system"
)

// Config says whose folder is meant.
type Config struct {
	Dir   string
	Node  string
	Marks *datadir.Marks // may be nil
	// New says that raft may never have run in Dir, so that a missing log is no loss. It counts only if Marks does not
	// list Dir.
	New bool
	// Judge, if not nil, is shown a log whose files are intact. If it returns an error, the log is lost for that reason.
	Judge func(*History) error
	// BeforeWrite is a test hook, called before each write of Replace. It may delay the write or fail it.
	BeforeWrite func(path string) error
}

// ErrLost reports that the folder does not hold all that raft has stored in it. The error names the file.
var ErrLost = errors.New("raft's log is lost")

func lost(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrLost, fmt.Errorf(format, args...))
}

// found is the verified content of a folder.
type found struct {
	log       logContent
	hasLog    bool // false if the file is yet to be created
	mark      datadir.Mark
	summed    bool // all in the log has a checksum
	snapshots foundSnapshots
}

// Verify returns the error that Open would, and changes nothing.
func Verify(cfg Config) error {
	_, err := cfg.read()
	return err
}

// Replay gives fsm the snapshot of a closed folder, and all commands after it. It changes nothing.
func Replay(cfg Config, fsm raft.FSM) error {
	found, err := cfg.read()
	if err != nil {
		return err
	}
	return found.history().Replay(fsm)
}

// read verifies all files. Only ErrLost and datadir.ErrForeign say something about their content.
func (cfg *Config) read() (f found, err error) {
	path := filepath.Join(cfg.Dir, LogFile)
	if f.snapshots, err = findSnapshots(cfg.Dir, cfg.Node); err != nil {
		return f, err
	}
	if _, err := system.Stat(path); errors.Is(err, system.ErrBadLink) {
		return f, err
	}
	file, err := os.ReadFile(path)
	isNew := cfg.New && !cfg.Marks.Lists(cfg.Dir) && f.snapshots.newest == nil
	switch {
	case errors.Is(err, fs.ErrNotExist) && isNew:
		f.log = newLogContent()
		f.log.values[wholeKey] = nil
		return f, nil
	case errors.Is(err, fs.ErrNotExist):
		return f, lost("%s is missing", path)
	case errors.Is(err, syscall.EIO):
		return f, lost("%w", err)
	case err != nil:
		return f, err
	}
	f.hasLog = true
	if f.log, f.summed, err = parseLog(file); err != nil {
		return f, lost("%s is damaged: %w", path, err)
	}
	_ = json.Unmarshal(f.log.values[markKey], &f.mark) // older releases leave none
	if err := f.mark.CheckOwner(cfg.Node, path); err != nil {
		return f, err
	}
	if !cfg.Marks.Matches(cfg.Dir, f.mark) {
		return f, lost("%s is not the file that this node has last used, but an older one", path)
	}
	if err := f.checkComplete(cfg.Dir); err != nil || cfg.Judge == nil {
		return f, err
	}
	if err := cfg.Judge(f.history()); err != nil {
		return f, lost("%s %w", path, err)
	}
	return f, nil
}

func (f *found) history() *History { return &History{&f.log, f.snapshots.newest} }

// checkComplete fails if the snapshot and the entries after it leave a gap. Entries before the snapshot may have gaps.
func (f *found) checkComplete(dir string) error {
	reached := f.snapshots.newest.index()
	_, last := f.log.span()
	complete := reached >= f.log.number(snapshotKey)
	for index := reached + 1; complete && index <= last; index++ {
		complete = f.log.entries[index] != nil
	}
	switch {
	case complete:
		return nil
	case f.snapshots.damage != nil:
		return lost("%w", f.snapshots.damage)
	}
	return lost("the newest snapshot in %s is missing, or entries after it", filepath.Join(dir, snapshotsDir))
}

// Open verifies the folder, and creates it if it is new. It leaves a folder that is lost as it is, so that each later
// start finds the same, until Replace is called.
func Open(cfg Config) (*Folder, error) {
	found, err := cfg.read()
	if err != nil {
		return nil, err
	}
	f := &Folder{cfg: cfg, log: found.log, snapshot: found.snapshots.newest}
	if err := f.begin(&found); err != nil {
		return nil, errors.Join(err, f.closeFile())
	}
	return f, nil
}

// begin opens the files, and gives checksums to what an older release has written.
func (f *Folder) begin(found *found) error {
	if err := os.MkdirAll(filepath.Join(f.cfg.Dir, snapshotsDir), 0o700); err != nil {
		return fmt.Errorf("make raft's folder: %w", err)
	}
	if found.hasLog { // its lock keeps a second process from rewriting the files
		if err := f.openFile(); err != nil {
			return err
		}
	}
	if f.snapshot != nil && !found.snapshots.summed {
		if err := f.snapshot.write(f.cfg.Dir, f.cfg.Node); err != nil {
			return fmt.Errorf("write raft's snapshot: %w", err)
		}
	}
	if !found.summed {
		if err := f.rewriteLog(); err != nil {
			return err
		}
	}
	if err := f.requireSnapshot(found.snapshots.others); err != nil {
		return err
	}
	if !found.history().Whole() {
		_ = f.set(wholeKey, nil) // a full disk must not keep raft from starting, and the next start judges the log again
	}
	if f.cfg.Marks.IsCurrent(f.cfg.Dir, found.mark) {
		f.markDue = true
		return nil
	}
	return f.renewMark()
}

// removeAll durably deletes snapshots.
func removeAll(folders []string) error {
	for _, folder := range folders {
		if err := errors.Join(os.RemoveAll(folder), system.SyncDir(filepath.Dir(folder))); err != nil {
			return fmt.Errorf("delete a snapshot of raft: %w", err)
		}
	}
	return nil
}

package raftfiles

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// fingerprint tells cheaply whether the files may have changed since they were last read.
type fingerprint struct {
	modified [3]time.Time // of the log and the snapshot's two files
	taken    time.Time
}

// rereadAfter is how long files that seem unchanged are not read. Decay on the disk changes no time of modification.
const rereadAfter = 10 * time.Minute

func (f *Folder) takeFingerprint() fingerprint {
	paths := []string{f.Path()}
	if f.snapshot != nil {
		paths = append(paths, filepath.Join(f.snapshotDir(), metaFile), filepath.Join(f.snapshotDir(), stateFile))
	}
	now := fingerprint{taken: time.Now()}
	for i, path := range paths {
		if info, err := os.Stat(path); err == nil {
			now.modified[i] = info.ModTime()
		}
	}
	return now
}

func (f *Folder) snapshotDir() string {
	return filepath.Join(f.cfg.Dir, snapshotsDir, f.snapshot.meta.ID)
}

// Check compares the files with what is in memory, and writes anew those that differ. fault says what was wrong with them,
// and is nil if nothing was. err says why they could not be read or written. With thorough, it also reads files that seem
// unchanged.
func (f *Folder) Check(thorough bool) (fault, err error) {
	if thorough {
		f.writing.Lock()
	} else if !f.writing.TryLock() {
		return nil, nil
	}
	defer f.writing.Unlock()
	now := f.takeFingerprint()
	unchanged := now.modified == f.checked.modified && now.taken.Sub(f.checked.taken) < rereadAfter
	if !thorough && unchanged && f.file != nil && f.file.held.Check() == nil {
		return nil, nil
	}
	logFault, err := f.compareLog()
	if err != nil {
		return nil, err
	}
	snapshotFault, err := f.compareSnapshot()
	if err != nil {
		return nil, err
	}
	fault = errors.Join(logFault, snapshotFault)
	if fault != nil {
		return fault, f.restore(logFault != nil)
	}
	f.checked = now
	if !f.file.usable() {
		_ = f.closeFile() // the file is intact
		return nil, f.openFile()
	}
	if f.markDue && !thorough { // a full disk must not keep raft from restarting
		return nil, f.renewMark()
	}
	return nil, nil
}

func (f *Folder) compareLog() (fault, err error) {
	if f.file == nil {
		return fmt.Errorf("%s could not be opened", f.Path()), nil
	}
	if fault := f.file.held.Check(); fault != nil {
		return fault, nil
	}
	file, err := os.ReadFile(f.Path())
	if isDamage(err) {
		return err, nil
	}
	if err != nil {
		return nil, err
	}
	stored, _, err := parseLog(file)
	switch {
	case err != nil:
		return fmt.Errorf("%s is damaged: %w", f.Path(), err), nil
	case !stored.equal(&f.log):
		return fmt.Errorf("%s does not hold what was written to it", f.Path()), nil
	}
	return nil, nil
}

func (f *Folder) compareSnapshot() (fault, err error) {
	if f.snapshot == nil {
		return nil, nil
	}
	stored, _, err := readSnapshot(f.snapshotDir(), f.cfg.Node)
	switch {
	case isDamage(err):
		return err, nil
	case err != nil:
		return nil, err
	case !bytes.Equal(stored.state, f.snapshot.state):
		return fmt.Errorf("%s does not hold what was written to it", f.snapshotDir()), nil
	}
	return nil, nil
}

// restore writes the snapshot anew, and with withLog the log too. The new files get a new mark, because the old ones may
// lie on a volume that comes back.
func (f *Folder) restore(withLog bool) error {
	if _, err := system.Stat(filepath.Dir(f.cfg.Dir)); err != nil { // more is lost than this folder, and the node stops
		return err
	}
	if err := os.MkdirAll(filepath.Join(f.cfg.Dir, snapshotsDir), 0o700); err != nil {
		return err
	}
	if f.snapshot != nil {
		if err := f.snapshot.write(f.cfg.Dir, f.cfg.Node); err != nil {
			return err
		}
	}
	if !withLog {
		return nil
	}
	if err := f.rewriteLog(); err != nil {
		return err
	}
	return f.renewMark()
}

package store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// Draft is a new folder that is being filled. A directory of its own gets its name only with Commit. Other folders
// are written in place, so their last file must be the one that makes them valid.
type Draft struct {
	Folder
	final string // the directory's name after Commit; empty if it is written in place
}

// NewDraft begins the folder f. If that exists, the error is fs.ErrExist.
func NewDraft(ctx context.Context, f Folder) (*Draft, error) {
	d, ok := f.Store.(disk)
	if !ok || f.Path != "" {
		empty, err := f.Empty(ctx)
		if err == nil && !empty {
			err = fs.ErrExist
		}
		if s, ok := f.Store.(Lenient); ok {
			f.Store = s.Lenient()
		}
		return &Draft{Folder: f}, err
	}
	final := d.URL("")
	if _, err := os.Lstat(final); err == nil {
		return nil, fs.ErrExist
	}
	if err := d.makeDir(filepath.Dir(final)); err != nil {
		return nil, f.failed("create", "", diskError(err))
	}
	tmp, err := os.MkdirTemp(filepath.Dir(final), filepath.Base(final)+partialMark)
	if err != nil {
		return nil, f.failed("create", "", diskError(err))
	}
	f.Store = disk{root: tmp, private: true}
	return &Draft{Folder: f, final: final}, nil
}

// Commit gives the folder its name.
func (d *Draft) Commit() error {
	if d.final == "" {
		return nil
	}
	if err := os.Rename(d.String(), d.final); err != nil {
		return err
	}
	return system.SyncDir(filepath.Dir(d.final))
}

// Abort removes the draft, in which the caller has created the files names.
func (d *Draft) Abort(ctx context.Context, names []string) error {
	if d.final != "" {
		return os.RemoveAll(d.String())
	}
	for _, name := range names {
		if err := d.Delete(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// Leftovers returns the directories of other drafts of the same folder.
func (d *Draft) Leftovers() []string {
	if d.final == "" {
		return nil
	}
	all, _ := filepath.Glob(d.final + partialMark + "*") // a name that is no pattern has none
	return slices.DeleteFunc(all, func(name string) bool { return name == d.String() })
}

// Resolved returns f without symbolic links in its path, so that At("..") is its real parent.
func (f Folder) Resolved() Folder {
	if _, ok := f.Store.(disk); ok {
		if dir, err := filepath.EvalSymlinks(f.String()); err == nil && dir != f.String() {
			return Folder{Store: disk{root: dir}, Key: f.Key}
		}
	}
	return f
}

// Rel returns the path for At that leads from f to other. The parent of f must exist.
func (f Folder) Rel(other Folder) (string, error) {
	_, onDisk := f.Store.(disk)
	_, otherOnDisk := other.Store.(disk)
	if onDisk != otherOnDisk || !onDisk && f.Store.URL("") != other.Store.URL("") {
		return "", fmt.Errorf("%s and %s are not in the same bucket or file system", f, other)
	}
	from, to := "/"+f.Path, "/"+other.Path
	if onDisk {
		dir, errFrom := filepath.Abs(f.String())
		base, errTo := filepath.Abs(other.String())
		if err := errors.Join(errFrom, errTo); err != nil {
			return "", err
		}
		from = filepath.Join(Dir(filepath.Dir(dir)).Resolved().String(), filepath.Base(dir))
		to = Dir(base).Resolved().String()
	}
	rel, err := filepath.Rel(from, to)
	return filepath.ToSlash(rel), err
}

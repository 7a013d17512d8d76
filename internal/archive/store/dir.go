package store

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// partialMark is part of the names of files and directories that are being written, or were when their process died.
const partialMark = ".partial-"

// Dir returns the folder that is the directory dir. The first file creates it, for its owner only.
func Dir(dir string) Folder { return Folder{Store: disk{root: dir}} }

// disk is the Store of a directory.
type disk struct {
	root    string
	private bool // no other process writes here, so the file system needs no hard links
}

func (d disk) URL(name string) string { return filepath.Join(d.root, filepath.FromSlash(name)) }

func (d disk) Create(_ context.Context, name string, write func(io.Writer) error) error {
	name = d.URL(name)
	switch _, err := system.Stat(name); {
	case err == nil:
		return fs.ErrExist
	case errors.Is(err, system.ErrBadLink):
		return err
	}
	var tmp *os.File // opened by the first write, so that a writer who gives up before it costs nothing
	open := func() (err error) {
		if tmp == nil {
			err = d.makeDir(filepath.Dir(name))
			if err == nil {
				tmp, err = os.OpenFile(name+partialMark+rand.Text(), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
			}
		}
		return err
	}
	err := write(writerFunc(func(b []byte) (n int, err error) {
		err = open()
		if err == nil {
			n, err = tmp.Write(b)
		}
		return n, diskError(err)
	}))
	if err == nil {
		err = open()
		if err == nil {
			err = system.Sync(tmp)
		}
		err = diskError(err)
	}
	if tmp == nil {
		return err
	}
	if closeErr := tmp.Close(); err == nil {
		err = diskError(closeErr)
	}
	if err == nil {
		err = d.install(tmp.Name(), name)
	}
	_ = os.Remove(tmp.Name()) // a leftover is listed, and deleted with its neighbours
	if err != nil {
		return err
	}
	return diskError(system.SyncDir(filepath.Dir(name)))
}

// install gives a complete file its name. A link, unlike a rename, fails if the name exists.
func (d disk) install(tmp, name string) error {
	if d.private {
		return diskError(os.Rename(tmp, name))
	}
	err := os.Link(tmp, name)
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EPERM) {
		return fmt.Errorf("%w: its file system has no hard links", ErrUnsuitable)
	}
	return diskError(err)
}

// makeDir creates dir and its parents, durably.
func (d disk) makeDir(dir string) error {
	if _, err := system.Stat(dir); !errors.Is(err, fs.ErrNotExist) || filepath.Dir(dir) == dir {
		return err
	}
	if err := d.makeDir(filepath.Dir(dir)); err != nil {
		return err
	}
	mode := fs.FileMode(0o777)
	if dir == d.URL("") {
		mode = 0o700
	}
	if err := os.Mkdir(dir, mode); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return system.SyncDir(filepath.Dir(dir))
}

// diskError gives err the cause that this package has for it, and drops the path, which Error adds.
func diskError(err error) error {
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		err = p.Err
	}
	switch {
	case system.IsDiskFull(err):
		return fmt.Errorf("%w: %w", ErrFull, err)
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w: %w", fs.ErrPermission, err)
	case errors.Is(err, syscall.ENOTDIR) && !errors.Is(err, fs.ErrNotExist): // on Windows a missing directory is both
		return fmt.Errorf("%w: %w", ErrUnsuitable, err)
	}
	return err
}

func (d disk) Open(_ context.Context, name string) (io.ReadCloser, error) {
	info, err := system.Stat(d.URL(name))
	if err != nil {
		return nil, diskError(err)
	}
	if !info.Mode().IsRegular() { // a pipe or device might never end
		return nil, fmt.Errorf("%w: it is not a regular file", ErrCorrupt)
	}
	f, err := os.Open(d.URL(name))
	if err != nil {
		return nil, diskError(err)
	}
	return f, nil
}

func (d disk) List(_ context.Context, dir, after string) iter.Seq2[File, error] {
	return func(yield func(File, error) bool) { d.walk(dir, after, yield) }
}

// walk lists dir, and reports whether to go on. It skips what is deleted meanwhile. A link that cannot be followed is
// listed with its error.
func (d disk) walk(dir, after string, yield func(File, error) bool) bool {
	entries, err := system.ReadDir(d.URL(dir))
	if err != nil && len(entries) == 0 && !errors.Is(err, fs.ErrNotExist) {
		yield(File{}, diskError(err))
		return false
	}
	sortKey := func(e fs.DirEntry) string {
		if e.IsDir() {
			return e.Name() + "/"
		}
		return e.Name()
	}
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(sortKey(a), sortKey(b)) })
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		leadsOn := name+"/" > after || strings.HasPrefix(after, name+"/")
		if e.IsDir() {
			if leadsOn && !d.walk(name, after, yield) {
				return false
			}
			continue
		}
		brokenLink := e.Type()&fs.ModeSymlink != 0 && leadsOn // it may stand for a folder
		if name <= after && !brokenLink {
			continue
		}
		file := File{Name: name}
		info, err := system.Follow(d.URL(name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			file.Size = info.Size()
		}
		if !yield(file, diskError(err)) {
			return false
		}
	}
	return true
}

// Subfolders implements Tree. A link that cannot be followed may stand for a folder: using it reports the error.
func (d disk) Subfolders(_ context.Context, dir string) (names []string, _ error) {
	entries, err := system.ReadDir(d.URL(dir))
	if err != nil && len(entries) == 0 && !errors.Is(err, fs.ErrNotExist) {
		return nil, diskError(err)
	}
	for _, e := range entries {
		if e.IsDir() || e.Type()&fs.ModeSymlink != 0 {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// Delete also removes the directories that become empty. With a link it removes the target, if that has the same name:
// then the file was moved there, while any other file may not be ours.
func (d disk) Delete(_ context.Context, name string) error {
	file := d.URL(name)
	target, err := system.Target(file)
	if err == nil {
		err = os.Remove(file)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return diskError(err)
	}
	if target != file && filepath.Base(target) == filepath.Base(file) {
		_ = os.Remove(target) // nothing leads to it any more
	}
	for dir := path.Dir(name); dir != "." && system.RemoveEmptyDir(d.URL(dir)); {
		dir = path.Dir(dir)
	}
	return nil
}

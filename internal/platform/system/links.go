package system

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Operators move files and folders to other volumes, and leave symbolic links in their place. Two rules hold for all that
// Ringcore stores. A link stands for its target. And a link without a target is an error, never a missing file: its
// volume is probably not mounted, and whoever took the data for absent would go on without it.

// ErrBadLink reports a symbolic link that cannot be followed. Such an error is never fs.ErrNotExist.
var ErrBadLink = errors.New("unusable symbolic link")

// IsLink reports whether path itself is a symbolic link.
func IsLink(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&fs.ModeSymlink != 0
}

// Stat is [os.Stat], but returns ErrBadLink if path or a folder above it is a link without a target.
func Stat(path string) (fs.FileInfo, error) {
	info, err := os.Stat(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return info, err
	}
	path = filepath.Clean(path)
	if target, err := os.Readlink(path); err == nil {
		return nil, fmt.Errorf("%w: %s leads to %s, which does not exist: mount its volume, or remove the link if the data is lost for good",
			ErrBadLink, path, target)
	}
	if parent := filepath.Dir(path); parent != path {
		if _, err := Stat(parent); errors.Is(err, ErrBadLink) {
			return nil, err
		}
	}
	return nil, err
}

// Target returns what path leads to if it is a link, and else path, which need not exist. A file is replaced at its
// target, so that it stays on its volume.
func Target(path string) (string, error) {
	if _, err := Stat(path); errors.Is(err, ErrBadLink) {
		return "", err
	}
	if !IsLink(path) {
		return path, nil
	}
	return filepath.EvalSymlinks(path)
}

// ReadDir is [os.ReadDir], but the entry of a link describes its target. It leaves out lost+found, which lies at the top
// of a volume, and which only root may read. If a link cannot be followed, it returns the error and all entries.
func ReadDir(dir string) ([]fs.DirEntry, error) {
	if _, err := Stat(dir); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return e.Name() == "lost+found" })
	var errs []error
	for i, entry := range entries {
		if entry.Type()&fs.ModeSymlink == 0 {
			continue
		}
		info, err := Follow(filepath.Join(dir, entry.Name()))
		if err == nil {
			entries[i] = fs.FileInfoToDirEntry(info)
		}
		errs = append(errs, unless(fs.ErrNotExist, err)) // the link may have been deleted meanwhile
	}
	return entries, cmp.Or(errs...)
}

// Follow is Stat, and also refuses a link that would lead a walk in a circle.
func Follow(link string) (fs.FileInfo, error) {
	info, err := Stat(link)
	if err == nil && info.IsDir() && Within(RealPath(filepath.Dir(link)), RealPath(link)) {
		return nil, fmt.Errorf("%w: %s leads to a folder that contains it: give it a folder of its own, or remove it", ErrBadLink, link)
	}
	return info, err
}

// Walk calls visit for root and all below it, through links, and for a folder before its content. It skips what does
// not exist, and the content of a folder for which visit returns fs.SkipDir.
func Walk(root string, visit func(path string, entry fs.DirEntry) error) error {
	info, err := Stat(root)
	if err != nil {
		return unless(fs.ErrNotExist, err)
	}
	return walk(root, fs.FileInfoToDirEntry(info), visit)
}

func walk(path string, entry fs.DirEntry, visit func(string, fs.DirEntry) error) error {
	if err := visit(path, entry); err != nil || !entry.IsDir() {
		return unless(fs.SkipDir, err)
	}
	entries, err := ReadDir(path)
	if err != nil {
		return unless(fs.ErrNotExist, err)
	}
	for _, entry := range entries {
		if err := walk(filepath.Join(path, entry.Name()), entry, visit); err != nil {
			return err
		}
	}
	return nil
}

func unless(harmless, err error) error {
	if errors.Is(err, harmless) {
		return nil
	}
	return err
}

// RemoveEmptyDir removes dir if it is empty and no link, and reports whether it did. [os.Remove] would remove a link
// even if its folder is full.
func RemoveEmptyDir(dir string) bool { return !IsLink(dir) && os.Remove(dir) == nil }

// RealPath returns the absolute form of path without links, as far as that can be found out.
func RealPath(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	return path
}

// Within reports whether path is dir or lies below it, by their text alone. Both must be clean.
func Within(path, dir string) bool {
	rest, found := strings.CutPrefix(path, strings.TrimSuffix(dir, string(filepath.Separator)))
	return found && (rest == "" || rest[0] == filepath.Separator)
}

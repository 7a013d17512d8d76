// Package datadir recognizes, checks and deletes folders of a node's data directory, any part of which may be a symbolic link.
package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// CheckLinks returns a system.ErrBadLink if a link in or above dir has no target, or if one link leads into the target of
// another: deleting the one folder would then delete the other. Other errors are left to those who use the files.
func CheckLinks(dir string) error {
	links := make(map[string]string) // by target
	err := system.Walk(dir, func(path string, _ fs.DirEntry) error {
		if !system.IsLink(path) {
			return nil
		}
		target := system.RealPath(path)
		for otherTarget, other := range links {
			overlap := system.Within(target, otherTarget) || system.Within(otherTarget, target)
			if overlap && !system.Within(path, other) {
				return fmt.Errorf("%w: the targets of %s and %s overlap: give each a folder of its own", system.ErrBadLink, other, path)
			}
		}
		links[target] = path
		return nil
	})
	if errors.Is(err, system.ErrBadLink) {
		return err
	}
	return nil
}

// Remove deletes dir and its content, each file through remove.
//
// A linked folder is the operator's choice of a volume, and may hold other things too. So the link stays, and behind
// it only files with the names of Ringcore's are deleted.
func Remove(dir string, remove func(path string) error) error {
	parent := filepath.Dir(dir)
	if err := CheckLinks(parent); err != nil {
		return err
	}
	realParent := system.RealPath(parent)
	var folders []string
	err := system.Walk(dir, func(path string, entry fs.DirEntry) error {
		target := system.RealPath(path)
		local := system.Within(target, realParent)
		switch {
		case local && system.IsLink(path): // a second name of something that may be in use
			return cmp.Or(os.Remove(path), fs.SkipDir)
		case entry.IsDir():
			folders = append(folders, path)
		case local:
			return remove(path)
		case isOurs(path):
			return removeWithTarget(path, target, remove)
		}
		return nil
	})
	for _, folder := range slices.Backward(folders) {
		system.RemoveEmptyDir(folder)
	}
	return err
}

// removeWithTarget removes a link before its target, so that a crash leaves no broken link.
func removeWithTarget(path, target string, remove func(string) error) error {
	if system.IsLink(path) {
		if err := errors.Join(os.Remove(path), system.SyncDir(filepath.Dir(path))); err != nil {
			return err
		}
	}
	return errors.Join(remove(target), system.SyncDir(filepath.Dir(target)))
}

// ourFiles are patterns for the folder and name of the files in docs/maintainers/formats.md.
var ourFiles = []string{
	"*/p[0-9]*.bolt", "*/p[0-9]*.staging", "*/journal.bolt", "*/log.bolt", "*/*.bolt.aside", "log/*.segment", "@expiry/*",
	"*/state.json", "*/vote.json", "*/peers.json", "*/events.json", "*/alarms.json", "*/history.jsonl", "*/horizon",
	"*-*-*/meta.json", "*-*-*/state.bin",
}

func isOurs(path string) bool {
	name := filepath.Join(filepath.Base(filepath.Dir(path)), strings.TrimSuffix(filepath.Base(path), ".tmp"))
	return slices.ContainsFunc(ourFiles, func(pattern string) bool {
		matches, _ := filepath.Match(filepath.FromSlash(pattern), name) // the patterns are valid
		return matches
	})
}

package system

import (
	"os"
	"path/filepath"
	"sync"
)

// scratchDirs has the directories of running simulations as its keys. It is empty outside of tests.
var scratchDirs sync.Map

// MarkScratch turns off the syncs of all that is in dir, until unmark is called. A simulation decides by itself what a
// power failure takes, so a real sync only costs time, and on a laptop more than all the rest.
//
// That is a property of the directory, as with a file system in memory. So it reaches every writer of files, and a real
// node in the same process still syncs.
func MarkScratch(dir string) (unmark func()) {
	dir = filepath.Clean(dir)
	scratchDirs.Store(dir, nil)
	return func() { scratchDirs.Delete(dir) }
}

// IsScratch reports whether path is in a directory of MarkScratch.
func IsScratch(path string) bool {
	for dir := range scratchDirs.Range {
		if Within(path, dir.(string)) {
			return true
		}
	}
	return false
}

// Sync is f.Sync, except in a directory of MarkScratch.
func Sync(f *os.File) error {
	if IsScratch(f.Name()) {
		return nil
	}
	return f.Sync()
}

package storage

import (
	"cmp"
	"errors"
	"os"

	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// Commits do not store bbolt's list of free pages. When bbolt opens such a file for writing, it reads all
// trees to find them, in a goroutine whose panic could not be recovered. So a file is either checked
// in full before that, or given an empty list.

// checkedBytes is the size up to which a store's file is checked in full when it is opened.
const checkedBytes = 4 << 20

// openBolt opens the database at path after checking its structure. The error
// wraps fs.ErrNotExist or ErrCorrupt.
func openBolt(path string) (*boltFile, error) {
	return openAfter(path, func(f *os.File, size int64) error { return checkBolt(f, size, nil) })
}

// openStoreFile is openBolt in a time that does not depend on the file's size. The records of a large file
// are left to the checks of reads, flushes and the scrub.
func openStoreFile(fsys vfs.FS, path string) (*boltFile, error) {
	return openAfter(path, func(f *os.File, size int64) error {
		if size > checkedBytes {
			if err := checkAllButRecords(f, size); err != nil {
				return err
			}
			if err := forgetFreePages(fsys, path, f); !vfs.IsExhausted(err) {
				return err
			}
		}
		return checkBolt(f, size, nil)
	})
}

// openAfter calls prepare under a shared lock of the file, and then opens it for writing.
func openAfter(path string, prepare func(f *os.File, size int64) error) (*boltFile, error) {
	f, err := mapBolt(path, true)
	if err != nil {
		return nil, cmp.Or(checkLength(path), err)
	}
	info, err := f.file.Stat()
	if err == nil {
		err = prepare(f.file, info.Size())
	}
	if err := errors.Join(err, f.close()); err != nil {
		return nil, err
	}
	return mapBolt(path, false)
}

// forgetFreePages commits an empty list of free pages to the file, unless it has one. The pages that were
// free stay unused until the file is rewritten. They count as waste, so compaction bounds them.
func forgetFreePages(fsys vfs.FS, path string, f *os.File) (err error) {
	m, err := currentBoltMeta(f)
	if err != nil || m.hasEmptyFreeList(f) {
		return err
	}
	out, err := fsys.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	return commitEmptyFreeList(out, m)
}

// checkLength reports a file that ends within its meta pages. bbolt refuses such a file with
// errors that do not identify damage.
func checkLength(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // read only
	m, err := readBoltMeta(f, 0)
	if size := fileSize(path); err == nil && size < 2*m.pageSize {
		err = corruptBolt("%d bytes long", size)
	}
	return err
}

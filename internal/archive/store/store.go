package store

import (
	"context"
	"errors"
	"io"
	"iter"
)

// Store holds files by their names, which are paths with slashes. Any goroutine may call it.
type Store interface {
	// Create stores what write writes, durably, and whole or not at all. It calls write at most once, and returns
	// its error. It never replaces a file: that is fs.ErrExist. After other errors the file may exist.
	Create(ctx context.Context, name string, write func(io.Writer) error) error
	// Open reads a file until ctx ends. A missing one is fs.ErrNotExist.
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	// List yields the files at any depth below dir whose names sort after the name after, in order.
	List(ctx context.Context, dir, after string) iter.Seq2[File, error]
	// Delete removes a file, if it exists.
	Delete(ctx context.Context, name string) error
	// URL is the name as users write it.
	URL(name string) string
}

// Tree is a Store that can name a folder's subfolders without listing their files.
type Tree interface {
	// Subfolders returns the names of the folders directly below dir, relative to it and in any order. Some may be empty.
	Subfolders(ctx context.Context, dir string) ([]string, error)
}

// Versioned is a Store that may keep what is deleted.
type Versioned interface {
	// KeptVersions returns why Delete has freed no room lately; nil if it has.
	KeptVersions() error
}

// Lenient is a Store whose server may be unable to create a file only if it is absent.
type Lenient interface {
	// Lenient returns the store for a folder that has one writer. There such a server will do.
	Lenient() Store
}

// File is an entry of a listing.
type File struct {
	Name string
	Size int64
}

// The causes that a user can remedy, beside fs.ErrPermission.
var (
	// ErrFull reports that the disk or bucket has no room.
	ErrFull = errors.New("there is no room")
	// ErrSpool reports that the temporary file of a Spool cannot be written.
	ErrSpool = errors.New("keep records in the temporary directory, which TMPDIR names")
	// ErrKey reports that a file needs another key, or none.
	ErrKey = errors.New("wrong key")
	// ErrCorrupt reports that a name holds something else than was written.
	ErrCorrupt = errors.New("corrupt file")
	// ErrUnsuitable reports that the store does not exist, or cannot create a file only if it is absent.
	ErrUnsuitable = errors.New("unsuitable store")
)

// Error is a failure of a Folder's operation.
type Error struct {
	Op, URL string
	Err     error
}

func (e *Error) Error() string { return e.Op + " " + e.URL + ": " + e.Err.Error() }

func (e *Error) Unwrap() error { return e.Err }

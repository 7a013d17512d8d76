package bolt

import (
	"errors"
	"io"
	"io/fs"
	"log"
	"sync/atomic"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/ringcore/ringcore/internal/system"
)

// ErrUnmapped is returned by a File that is [File.Unmapped].
var ErrUnmapped = bolterrors.ErrInvalidMapping

// commit commits tx, or rolls it back.
func (f *File) commit(tx *bbolt.Tx) error {
	var err error
	if f.index != nil {
		err = f.guard.commit(tx)
	} else {
		err = tx.Commit() // the journal is small, and must not lose free pages on a full disk
	}
	if err == nil {
		return nil
	}
	probe, unusable := f.db.Begin(false)
	if unusable == nil {
		_ = probe.Rollback()
	}
	if errors.Is(unusable, ErrUnmapped) {
		f.unmapped.Store(true)
		err = &fs.PathError{Op: "mmap", Path: f.file.Name(), Err: system.RecoverErrno(err)}
	}
	return system.RecoverErrno(err)
}

// commitGuard keeps bbolt from rolling back a commit that has failed. To find its free pages again
// it would read the whole file, on a goroutine where damage ends the process. It logs each failure
// first, and has no other hook there; so the guard is its logger, and unwinds the commit from that
// call. The free pages that the commit has taken stay unused until the file is rewritten.
type commitGuard struct {
	bbolt.DefaultLogger
	committing atomic.Bool
}

// commitFailure is what a commitGuard panics with.
type commitFailure struct{ err error }

func newCommitGuard() *commitGuard {
	return &commitGuard{DefaultLogger: bbolt.DefaultLogger{Logger: log.New(io.Discard, "", 0)}}
}

func (g *commitGuard) commit(tx *bbolt.Tx) (err error) {
	defer func() {
		g.committing.Store(false)
		switch p := recover().(type) {
		case nil:
		case commitFailure:
			err = p.err
			_ = tx.Rollback() // in memory only; it fails if bbolt has ended tx already
		default:
			panic(p)
		}
	}()
	g.committing.Store(true)
	return tx.Commit()
}

// Errorf implements bbolt.Logger.
func (g *commitGuard) Errorf(_ string, args ...any) {
	for _, arg := range args {
		if err, ok := arg.(error); ok && g.committing.Swap(false) {
			panic(commitFailure{err})
		}
	}
}

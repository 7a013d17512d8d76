package archive

import (
	"context"
	"crypto/rand"
	"errors"
	"io"

	"github.com/ringcore/ringcore/internal/archive/store"
)

// A segment's head comes first and is known last, so the blocks of a round wait somewhere: in memory, beyond that in a
// temporary file, and if that has no room, as after a resize, in the archive itself:
//
//	pending/<the number of the segment>-<random>

func (a *Archive) pending() store.Folder { return a.folder.At("pending") }

// waitingRoom returns a place for the blocks of the next round, and the function that frees it.
func (w *writer) waitingRoom(ctx context.Context) (_ store.Folder, name string, free func(), _ error) {
	if !w.overflows {
		spool := &store.Spool{Memory: w.spoolMemory}
		return store.Folder{Store: spool}, "round", spool.Close, nil
	}
	next := uint64(1)
	if w.last != nil {
		next = w.last.Number + 1
	}
	pending := w.archive.pending()
	name = basePrefix(next) + "-" + rand.Text()[:8]
	free = func() { _ = pending.Delete(ctx, name) } // retention deletes what is left
	return pending, name, free, deleteRange(ctx, pending, "", basePrefix(next+1))
}

// overflowed reports whether err says that a round is too large for the temporary directory. The next round then
// does without.
func (w *writer) overflowed(err error) bool {
	if w.overflows || !errors.Is(err, store.ErrSpool) {
		return false
	}
	w.Logger.Warn("the temporary directory cannot hold the round; it waits in the archive instead", "err", err)
	w.overflows = true
	return true
}

func copyFile(ctx context.Context, to io.Writer, f store.Folder, name string) error {
	r, err := f.Open(ctx, name)
	if err != nil {
		return err
	}
	defer r.Close()
	_, err = io.Copy(to, r)
	return err
}

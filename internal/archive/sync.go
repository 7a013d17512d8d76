package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"time"

	"github.com/ringcore/ringcore/internal/archive/store"
)

// syncState is what a writer knows of the archive's end.
type syncState int

const (
	unsynced syncState = iota // it must ask the store and the cluster before the next round
	synced                    // last is the newest segment, as far as it knows
	revived                   // last is the newest and an End, but the cluster has been promoted without a takeover
)

// sync finds the newest segment, and reports whether this cluster may append to it.
func (w *writer) sync(ctx context.Context) (ours bool, err error) {
	w.syncState = unsynced
	cluster, err := w.Source.Cluster(ctx) // first: a promotion takes the archive over before it ends
	if err != nil {
		return false, err
	}
	if w.archive == nil {
		if err := w.open(ctx, cluster); cluster.Standby && errors.Is(err, fs.ErrNotExist) {
			w.report(slog.LevelInfo, "the cluster is a standby; waiting for its promotion")
			return false, nil
		} else if err != nil {
			return false, err
		}
	} else if err := w.checkLabel(ctx); err != nil {
		return false, err
	}
	if cluster.Archive != w.archive.ID {
		cluster.Segment = 0
	}
	if err := w.catchUp(ctx, cluster); err != nil {
		return false, err
	}
	if s, ok := w.Source.(RoleChanger); ok && w.contradicts(cluster) {
		if confirmed, err := s.HasRole(ctx, cluster); err != nil || !confirmed {
			return false, err
		}
	}
	switch {
	case w.last != nil && w.last.Cluster == cluster.ID || w.last == nil && !cluster.Standby:
		if err := w.adoptKeys(ctx); err != nil {
			return false, err
		}
		w.syncState = synced
		if w.last != nil && w.last.End && !cluster.Standby && !cluster.Demoted {
			w.syncState = revived
		}
		return true, nil
	case cluster.Standby:
		w.report(slog.LevelInfo, "the cluster is a standby; waiting for its promotion")
		return false, nil
	}
	return false, fmt.Errorf("%w: cluster %s has written %s up to segment %d, and this is %s", ErrFenced, w.last.Cluster, w.archive, w.last.Number, cluster.ID)
}

// contradicts reports whether the cluster says that it writes, and the newest segment that it does not. If the cluster is
// right, the archiver takes an End back, or is fenced.
func (w *writer) contradicts(cluster Cluster) bool {
	if w.last == nil || cluster.Standby {
		return false
	}
	return w.last.Cluster != cluster.ID || w.last.End && !cluster.Demoted
}

// open opens the archive. Only a primary begins one.
func (w *writer) open(ctx context.Context, cluster Cluster) (err error) {
	open := openOrCreate
	if cluster.Standby {
		open = Open
	}
	a, err := open(ctx, w.Folder)
	if errors.Is(err, ErrNoArchive) && cluster.Archive != "" && !cluster.Standby {
		own := newArchive(cluster.Archive, w.Folder)
		if last, failed := own.Last(ctx); failed == nil && w.restoreLabel(ctx, own, last) == nil {
			a, err = Open(ctx, w.Folder)
		}
	}
	if err != nil {
		return err
	}
	if err := a.checkStore(ctx); err != nil && !errors.Is(err, store.ErrFull) {
		return err
	}
	w.archive = a
	return nil
}

// checkLabel fails if the folder no longer holds the archive.
func (w *writer) checkLabel(ctx context.Context) error {
	err := w.archive.checkLabel(ctx)
	if errors.Is(err, fs.ErrNotExist) && w.leading && w.restoreLabel(ctx, w.archive, w.last) == nil {
		return nil
	}
	return err
}

// standbyListsEvery is how often the archiver of a standby lists the log.
const standbyListsEvery = 5 * time.Minute

// findLast returns the number of the newest segment. The archiver of a standby asks at each step, and so mostly follows
// the log by reads. A gap may hold it up until its next listing, and it lists once its cluster is promoted.
func (w *writer) findLast(ctx context.Context, cluster Cluster, known uint64) (uint64, error) {
	if cluster.Standby && known > 0 && time.Since(w.listed) < standbyListsEvery {
		return w.archive.lastInRow(ctx, known)
	}
	n, err := w.archive.lastFrom(ctx, known)
	if err == nil {
		w.listed = time.Now()
	}
	return n, err
}

// catchUp reads the newest head. It may be this session's own, whose reply was lost.
func (w *writer) catchUp(ctx context.Context, cluster Cluster) error {
	var known uint64
	if w.last != nil {
		known = w.last.Number
	}
	n, err := w.findLast(ctx, cluster, known)
	if err == nil {
		err = w.archive.Expecting(cluster.Segment).checkEnd(ctx, n)
	}
	if err != nil || n == known {
		return err
	}
	h, err := w.archive.Head(ctx, n)
	switch {
	case err != nil:
		return err
	case strings.HasPrefix(h.ID, w.session):
		w.advance(h)
		return nil
	case w.leading && h.Cluster == cluster.ID && !h.Takeover && !w.last.End:
		return fmt.Errorf("%w: a later archiver of this cluster has appended segment %d to %s", ErrConflict, n, w.archive)
	}
	w.stopJob()
	w.last = h
	w.leading = false
	w.startOver = false
	w.damage = nil // the next audit tells
	return nil
}

package archive

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/archive/store"
)

// Format is the newest layout of archives.
const Format = 1

const (
	labelName = "archive.json"
	maxLabel  = 1 << 20 // a post-quantum key has 2,000 characters
)

// The errors of an archive, beside those of its store.
var (
	// ErrNoArchive reports that a folder holds no archive that this version can read.
	ErrNoArchive = errors.New("no archive")
	// ErrDamaged reports a damaged, missing or foreign file.
	ErrDamaged = errors.New("the archive is damaged")
	// ErrExpired reports that retention has deleted a segment.
	ErrExpired = errors.New("the segments have expired")
	// ErrNotYet reports that the wanted segment has not been written yet.
	ErrNotYet = errors.New("no such segment yet")
	// ErrNoBase reports that a moment cannot be restored: no base was complete by then, or it has expired.
	ErrNoBase = errors.New("nothing to restore")
	// ErrStartOver reports that changes are missing from the log, so that a new base is needed.
	ErrStartOver = errors.New("the archive starts over")
	// ErrConflict reports that another writer has appended a segment first.
	ErrConflict = errors.New("the archive has another writer")
	// ErrFenced reports that the archive belongs to another cluster.
	ErrFenced = errors.New("the archive belongs to another cluster")
	// ErrClosed reports that the archive ends with a takeover by a cluster that does not continue it.
	ErrClosed = errors.New("the archive is closed")
)

var damaged = store.Damage(ErrDamaged)

// Archive is an open archive. Any goroutine may use it.
type Archive struct {
	ID     string
	folder store.Folder
	zstd   *store.Decompressor
	known  uint64 // see Expecting
}

// label is the content of archive.json.
type label struct {
	Format int    `json:"format"`
	ID     string `json:"id"`

	Roster *store.Roster `json:"roster,omitempty"` // only in its copies; see keys.go
}

// Open opens the archive in f. If there is none, the error is both ErrNoArchive and fs.ErrNotExist.
func Open(ctx context.Context, f store.Folder) (*Archive, error) {
	b, err := f.ReadFile(ctx, labelName, maxLabel)
	if errors.Is(err, store.ErrKey) && f.Key != nil {
		if later, failed := readLaterLabel(ctx, f); later != nil || failed != nil {
			b = later
			err = failed
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w in %s: %s: %w", ErrNoArchive, f, labelName, fs.ErrNotExist)
	}
	var l label
	if err == nil {
		err = json.Unmarshal(b, &l)
	}
	switch {
	case err != nil:
		return nil, damaged("%w", err)
	case l.Format > Format:
		return nil, fmt.Errorf("%w that this version knows: %s has format %d, and this version reads up to %d", ErrNoArchive, f, l.Format, Format)
	case l.Format < 1 || l.ID == "" || wire.CheckText(l.ID) != nil:
		return nil, damaged("%s lacks a valid format or id", f.At(labelName))
	}
	return newArchive(l.ID, f), nil
}

func newArchive(id string, f store.Folder) *Archive {
	f.Uniform = true
	return &Archive{ID: id, folder: f, zstd: new(store.Decompressor)}
}

func (a *Archive) String() string { return a.folder.String() }

// Expecting returns a for a caller who knows that segment n has been written. A log that ends earlier is damaged.
func (a *Archive) Expecting(n uint64) *Archive {
	return &Archive{ID: a.ID, folder: a.folder, zstd: a.zstd, known: n}
}

// Final reports whether err is one that trying again cannot mend.
func Final(err error) bool {
	causes := []error{ErrConflict, ErrFenced, ErrClosed, ErrDamaged, ErrExpired, ErrNoArchive, store.ErrKey, store.ErrUnsuitable}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// openOrCreate opens the archive in f, or begins one if f is empty.
func openOrCreate(ctx context.Context, f store.Folder) (*Archive, error) {
	a, err := Open(ctx, f)
	if !errors.Is(err, fs.ErrNotExist) {
		return a, err
	}
	for file, err := range f.List(ctx, "") {
		if err != nil {
			return nil, err
		}
		if !strings.HasPrefix(file.Name, labelName) { // of a creation that is under way or was killed
			return nil, fmt.Errorf("%w in %s, and it is not empty: it has %q", ErrNoArchive, f, file.Name)
		}
	}
	a = newArchive(rand.Text(), f)
	if err := a.writeLabel(ctx); errors.Is(err, fs.ErrExist) {
		return Open(ctx, f)
	} else if err != nil {
		return nil, err
	}
	return a, nil
}

func (a *Archive) writeLabel(ctx context.Context) error {
	b, err := json.Marshal(label{Format: Format, ID: a.ID})
	if err != nil {
		return err
	}
	return a.folder.WriteFile(ctx, labelName, append(b, '\n'))
}

// checkLabel fails if the folder no longer holds this archive.
func (a *Archive) checkLabel(ctx context.Context) error {
	now, err := Open(ctx, a.folder)
	if err == nil && now.ID != a.ID {
		err = fmt.Errorf("%w: %s has been replaced by another one, %s", ErrDamaged, a, now.ID)
	}
	return err
}

// checkStore proves that the store refuses to replace a file, by writing the label once more.
func (a *Archive) checkStore(ctx context.Context) error {
	switch err := a.writeLabel(ctx); {
	case errors.Is(err, fs.ErrExist):
		return nil
	case err != nil:
		return err
	}
	return fmt.Errorf("%w: %s ignores If-None-Match, so two writers could fork an archive there", store.ErrUnsuitable, a)
}

// TakeOver appends an empty segment after last that gives the archive to cluster, which has applied last. No
// archiver of another cluster can append after that. ErrConflict says that another segment came first. A repeated
// call returns the first one's head.
func (a *Archive) TakeOver(ctx context.Context, last *Head, cluster string, meta, position json.RawMessage) (*Head, error) {
	return a.appendTakeover(ctx, last, a.successor(last, Round{Cluster: cluster, Begun: last.Begun, Fixed: last.Fixed, Meta: meta, Position: position}))
}

// Fence is TakeOver for a cluster that does not continue the archive, whose state thus stays that of last. The segment
// has no position, so an archiver that does not know Closed starts over with a new base.
func (a *Archive) Fence(ctx context.Context, last *Head, cluster string) (*Head, error) {
	h := a.successor(last, Round{Cluster: cluster, Begun: last.Begun, Fixed: last.Fixed, Meta: last.Meta})
	h.Closed = true
	return a.appendTakeover(ctx, last, h)
}

// CheckOpen fails with ErrClosed if h has closed the archive.
func (a *Archive) CheckOpen(h *Head) error {
	if !h.Closed {
		return nil
	}
	return fmt.Errorf("%w: cluster %s was promoted while it lacked a service, and %s gets none of its writes", ErrClosed, h.Cluster, a)
}

func (a *Archive) appendTakeover(ctx context.Context, last, h *Head) (*Head, error) {
	cluster := h.Cluster
	writing, readers, err := a.forTakeover(ctx, last)
	if err == nil {
		err = writing.checkStore(ctx)
	}
	if err != nil {
		return nil, err
	}
	h.Takeover = true
	h.setPace(last, last.every(), time.Time{})
	h.Readers = readers
	err = writing.append(ctx, last, h, noRecords)
	if errors.Is(err, fs.ErrExist) {
		h, err = a.Head(ctx, h.Number)
		if err == nil && (!h.Takeover || h.Cluster != cluster) {
			err = fmt.Errorf("%w: cluster %s has appended segment %d to %s", ErrConflict, h.Cluster, h.Number, a)
		}
	}
	if err != nil {
		return nil, err
	}
	return h, nil
}

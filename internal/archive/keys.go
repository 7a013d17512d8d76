package archive

import (
	"context"
	"crypto/sha256"
	"encoding/base32"
	"encoding/json"
	"errors"
	"io/fs"
	"regexp"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/archive/store"
)

// An encrypted archive has a copy of its label for each roster that it has had, encrypted to the keys of that roster:
//
//	keys/<hash of the content>.json
//
// So a key that was added later opens the archive. Each head names its roster, from which the next writer learns to
// whom it must encrypt.

// Readers says who can read a segment. It is empty without encryption, and from archivers of the first releases.
type Readers struct {
	Keys      string `json:"keys,omitempty"`       // the name of the roster
	KeysSince uint64 `json:"keys_since,omitempty"` // each of its keys reads all files from this segment on
}

const maxRosters = 1000

var rosterName = regexp.MustCompile(`^[A-Z2-7]{16}$`)

func (a *Archive) keys() store.Folder { return a.folder.At("keys") }

// encryptedTo returns a, writing with another key.
func (a *Archive) encryptedTo(key store.Key) *Archive {
	b := *a
	b.folder.Key = key
	return &b
}

// readLaterLabel returns a copy of the label that f's key can read; nil if there is none.
func readLaterLabel(ctx context.Context, f store.Folder) ([]byte, error) {
	tried := 0
	for file, err := range f.At("keys").List(ctx, "") {
		if err != nil || tried == maxRosters {
			return nil, err
		}
		tried++
		b, err := f.At("keys").ReadFile(ctx, file.Name, maxLabel)
		if err == nil || store.Failed(err) && !errors.Is(err, store.ErrKey) {
			return b, err
		}
	}
	return nil, nil
}

// rosterOf returns the roster of h, which may be nil; nil if it names none, or the file is lost.
func (a *Archive) rosterOf(ctx context.Context, h *Head) (*store.Roster, error) {
	if h == nil || h.Keys == "" {
		return nil, nil
	}
	b, err := a.keys().ReadFile(ctx, h.Keys+".json", maxLabel)
	if store.Failed(err) {
		return nil, err
	}
	var l label
	if err != nil || nameOf(b) != h.Keys || json.Unmarshal(b, &l) != nil {
		return nil, nil
	}
	return l.Roster, nil
}

func nameOf(content []byte) string {
	sum := sha256.Sum256(content)
	return base32.StdEncoding.EncodeToString(sum[:10])
}

// writeRoster stores the roster of the archive's key, unless it is there, and returns its name. That is empty if the
// key has none.
func (a *Archive) writeRoster(ctx context.Context) (string, error) {
	ring, ok := a.folder.Key.(store.Keyring)
	if !ok {
		return "", nil
	}
	b, err := json.Marshal(label{Format: Format, ID: a.ID, Roster: new(ring.Roster(a.ID))})
	if err != nil {
		return "", err
	}
	name := nameOf(b)
	if _, err := a.keys().ReadFile(ctx, name+".json", maxLabel); !errors.Is(err, fs.ErrNotExist) {
		if err == nil || store.Failed(err) {
			return name, err
		}
		if err := a.keys().Delete(ctx, name+".json"); err != nil { // it is damaged
			return "", err
		}
	}
	if err := a.keys().WriteFile(ctx, name+".json", b); !errors.Is(err, fs.ErrExist) {
		return name, err
	}
	return name, nil
}

// forTakeover returns a as it writes the segment after last: for those who read last.
func (a *Archive) forTakeover(ctx context.Context, last *Head) (*Archive, Readers, error) {
	ring, ok := a.folder.Key.(store.Keyring)
	if !ok {
		return a, Readers{}, nil
	}
	roster, err := a.rosterOf(ctx, last)
	if roster == nil {
		return a, Readers{}, err
	}
	key, err := ring.Only(roster.Recipients)
	if err != nil {
		return nil, Readers{}, err
	}
	return a.encryptedTo(key), last.Readers, nil
}

// adoptKeys makes the archiver encrypt to its own keys and to those of the newest segment, before it writes its
// first. No job runs then.
func (w *writer) adoptKeys(ctx context.Context) error {
	own, ok := w.Folder.Key.(store.Keyring)
	if !ok || w.leading || w.readers.Keys != "" && w.readersAfter == w.last {
		return nil
	}
	before, err := w.archive.rosterOf(ctx, w.last)
	if err != nil {
		return err
	}
	ring, err := own.Continue(w.archive.ID, before)
	if err != nil {
		return err
	}
	w.archive = w.archive.encryptedTo(ring)
	name, err := w.archive.writeRoster(ctx)
	if err != nil {
		return err
	}
	now := ring.Roster(w.archive.ID).Recipients
	w.readers = Readers{Keys: name}
	w.readersAfter = w.last
	switch {
	case w.last == nil:
	case before == nil && len(now) == 1: // it has read the newest segment, and the audit finds those that it cannot
	case before != nil && len(without(now, before.Recipients)) == 0:
		w.readers.KeysSince = w.last.KeysSince
	default:
		w.readers.KeysSince = w.last.Number + 1
		w.Logger.Info("a key is new; it restores the archive from the next base on")
	}
	if before != nil {
		for _, key := range without(before.Recipients, now) {
			w.Logger.Warn("a key is no longer a recipient, and cannot read what is stored from now on", "key", key)
		}
	}
	return nil
}

// without returns those of keys that others lacks.
func without(keys, others []string) []string {
	return slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return slices.Contains(others, key) })
}

// liesAfterLocked reports whether a search for the time t should go on after a segment that needs another key, rather
// than before it. last is the newest segment, and best the newest that the search has found to be early enough.
func (a *Archive) liesAfterLocked(ctx context.Context, t time.Time, last uint64, best *Head) bool {
	newest, err := a.Head(ctx, last)
	if err != nil { // the key is retired; or the search fails later, for the same cause
		return false
	}
	if best == nil || !newest.Fixed.After(t) {
		return true
	}
	since, err := a.Head(ctx, max(newest.KeysSince, 1))
	return err == nil && since.Number > best.Number && !since.Fixed.After(t)
}

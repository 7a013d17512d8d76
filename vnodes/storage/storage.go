package storage

import (
	"fmt"
	"io/fs"
	"strings"

	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// Storage keeps stores under names: paths of at least two elements, such as
// "kv/p0012.bolt", made of a-z, 0-9, '.', '_', '-' between the slashes. A name
// is open at most once. All methods may be called from any goroutine; two calls
// about one name must not run at the same time.
type Storage interface {
	// Create makes an empty store, durably. The error wraps fs.ErrExist if the name is taken.
	Create(id Identity, name string) (Store, error)
	// Open opens the store under name. The error wraps fs.ErrNotExist if there is
	// none, ErrCorrupt if it is damaged or made for another identity. The session
	// is not compared: IdentityOf tells which one the store has.
	Open(id Identity, name string) (Store, error)
	// Rename gives st, which stays open, another name, durably. The error wraps
	// fs.ErrExist if the name is taken.
	Rename(st Store, name string) error
	// List is the names of all stores, sorted.
	List() ([]string, error)
	// Remove deletes the store under name, durably; it must not be open. It is no
	// error if there is none.
	Remove(name string) error
}

// IdentityOf returns the identity that st was created with.
func IdentityOf(st Store) Identity {
	switch st := st.(type) {
	case *diskStore:
		return st.id
	case *memStore:
		return st.file.id
	}
	return Identity{}
}

// check reports whether a store stamped id is the one that is asked for.
func (id Identity) check(asked Identity) error {
	id.Session, asked.Session = "", ""
	if id != asked {
		return fmt.Errorf("file made for %+v, not for %+v: %w", id, asked, ErrCorrupt)
	}
	return nil
}

// tempSuffix marks an incomplete file.
const tempSuffix = ".tmp"

// quarantineSuffix marks a quarantined file, which List, Open and replay ignore.
const quarantineSuffix = ".aside"

func checkName(name string) error {
	ok := fs.ValidPath(name) && strings.Contains(name, "/") &&
		!strings.HasSuffix(name, tempSuffix) && !strings.HasSuffix(name, quarantineSuffix) && !strings.HasSuffix(name, wal.SegmentSuffix)
	for i := range len(name) {
		c := name[i]
		ok = ok && (c >= 'a' && c <= 'z' || c >= '0' && c <= '9' || strings.IndexByte("._-/", c) >= 0)
	}
	if !ok {
		return fmt.Errorf("store name %q: %w", name, fs.ErrInvalid)
	}
	return nil
}

// errOpen reports a second opening of one store.
var errOpen = bolt.ErrLocked

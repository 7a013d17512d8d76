package storage

import (
	"fmt"
	"io/fs"
	"strings"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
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
	id.Session = ""
	asked.Session = ""
	if id != asked {
		return fmt.Errorf("the file belongs to %+v, and not to %+v, so it was copied or moved here from elsewhere: %w", id, asked, ErrCorrupt)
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

// Store holds one vnode's records, tombstones included, ordered by key bytes.
//
// Append and Latest must be called by one goroutine at a time; all other methods are safe for
// concurrent use. Returned slices belong to the caller; slices passed in must not change
// afterwards.
type Store interface {
	// Append applies writes atomically and in call order. They replace existing records, and earlier
	// writes of the same key: merging is up to the caller. writes itself is not kept.
	//
	// It blocks only for back-pressure. done is called once, in append order, when
	// the writes are durable or have failed, as they do if CheckWrites rejects them. It may run on
	// another goroutine or inside Append, and must not block.
	Append(writes []Write, done func(error))
	// Latest returns the newest record under key, even if it is not durable yet.
	Latest(key []byte) (vnodes.Record, bool, error)

	// Get is the durable record under key.
	Get(key []byte) (vnodes.Record, bool, error)
	// Ascend calls fn with every durable record whose key is at least from, in key order, until fn
	// returns false. It reads in chunks, each a consistent snapshot. A record that exists throughout
	// is seen exactly once. The slices are valid only during the call.
	Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool) error

	// Digest describes the appended state: number of records, tombstones included,
	// and the sum over them of RecordHash. Two stores with equal digests hold the same.
	Digest() Digest
	// Tree returns the hash tree of a snapshot of the appended state.
	Tree() (Tree, error)
	// ID is unique to this store from its creation until it is dropped, so a replica that loses its
	// data gets a new one. It is 0 if the store has no file and cannot open or create one.
	ID() uint64
	// MaxTime is at least every stamp's time in the store.
	MaxTime() uint64
	// Sync waits until everything appended before is durable.
	Sync() error
	// Close waits for what was appended, then releases the file. Later calls fail with ErrClosed.
	Close() error
	// Drop is Close, and deletes the file.
	Drop() error
}

// maxScratch is the longest value that LatestIn copies into scratch.
const maxScratch = 4 << 10

// ScratchStore is a Store with reads that avoid allocation. Its Append must copy the writes
// before it returns, because they may point into scratch.
type ScratchStore interface {
	// LatestIn is Latest, but the value may be in scratch, which grows as needed.
	LatestIn(key []byte, scratch *[]byte) (vnodes.Record, bool, error)
	// LatestStamp returns the stamp of Latest's record, zero for none. It skips the checksums of
	// records in memory and of long values.
	LatestStamp(key []byte) (vnodes.Stamp, error)
}

// Digest describes the content of a store, independent of order.
type Digest struct {
	Records int64  `json:"records"` // tombstones included
	Live    int64  `json:"live"`    // without tombstones
	Bytes   int64  `json:"bytes"`   // keys and values
	Sum     uint64 `json:"sum,string"`
}

// ErrClosed is returned by a Store after Close or Drop.
var ErrClosed = wal.ErrClosed

// ErrWouldBlock is returned by TryGet.
var ErrWouldBlock = vfs.ErrWouldBlock

// ErrCorrupt reports a stored record or file whose checksum or identity does not match.
var ErrCorrupt = record.ErrCorrupt

// Identity is stamped inside a vnode's file; a file in the wrong place is refused.
type Identity struct {
	ClusterID string `json:"cluster_id"`
	NodeID    string `json:"node_id"`
	Service   string `json:"service"`
	Partition int    `json:"partition"`
	For       string `json:"for,omitempty"`     // for a hint store, the node that the hints are for
	Session   string `json:"session,omitempty"` // the transfer that filled it; empty if it was created here
}

// Counter is a Store that computes its Digest lazily and can do so in steps.
type Counter interface {
	// CountSome does a few milliseconds of that work; false if none is left.
	CountSome() (more bool)
}

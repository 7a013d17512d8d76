package storage

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// fileState describes a store's file. Every flush writes it.
//
//	records, live, bytes, sum, highest time, file id, covered u64 | log id 16
type fileState struct {
	digest  Digest // of the records in the file
	maxTime uint64
	file    uint64       // the store's stream in the log; never reused
	covered wal.Position // the store's log entries before this position are in the file
	log     wal.ID
}

const fileStateSize = 7*8 + 16

// newFileID returns a random id. The log reserves 0 and 1.
func newFileID() uint64 { return 2 + rand.Uint64N(math.MaxUint64-2) }

func (s *fileState) encode() []byte {
	b := make([]byte, 0, fileStateSize)
	for _, v := range [...]uint64{
		uint64(s.digest.Records), uint64(s.digest.Live), uint64(s.digest.Bytes), s.digest.Sum, s.maxTime, s.file, uint64(s.covered),
	} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return append(b, s.log[:]...)
}

// decodeFileState decodes the result of reading the state.
func decodeFileState(b []byte, err error) (fileState, error) {
	if err != nil {
		return fileState{}, err
	}
	if len(b) != fileStateSize {
		return fileState{}, bolt.Corrupt("state of %d bytes", len(b))
	}
	u := func(i int) uint64 { return binary.BigEndian.Uint64(b[8*i:]) }
	return fileState{
		digest:  Digest{Records: int64(u(0)), Live: int64(u(1)), Bytes: int64(u(2)), Sum: u(3)},
		maxTime: u(4), file: u(5), covered: wal.Position(u(6)), log: wal.ID(b[56:]),
	}, nil
}

func readIdentity(r *bolt.Reader) (Identity, error) {
	b, err := r.Value(bolt.Meta, bolt.IdentityKey)
	if err != nil {
		return Identity{}, err
	}
	var id Identity
	if err := json.Unmarshal(b, &id); err != nil {
		return Identity{}, fmt.Errorf("identity: %w: %w", ErrCorrupt, err)
	}
	return id, nil
}

// peekIdentity reads the identity of the file at path without opening it as a database.
func peekIdentity(path string) (id Identity, err error) {
	text, err := bolt.PeekMeta(path, bolt.IdentityKey)
	if err != nil {
		return id, err
	}
	err = json.Unmarshal(text, &id)
	return id, err
}

// transaction is a bolt.Reader or a bolt.Tx.
type transaction interface {
	Value(bucket, key string) ([]byte, error)
}

func readState(tx transaction) (fileState, error) {
	return decodeFileState(tx.Value(bolt.Meta, bolt.StateKey))
}

// peekState reads the state of the file at path without opening it as a database.
func peekState(path string) (fileState, error) {
	return decodeFileState(bolt.PeekMeta(path, bolt.StateKey))
}

// load reads the file's identity and state, once.
func (s *diskStore) load() error { return s.loadIf(s.disk.checkState) }

// loadIf is load with another check of the state.
func (s *diskStore) loadIf(check func(name string, state *fileState) error) error {
	s.mu.RLock()
	loaded := s.loaded
	s.mu.RUnlock()
	if loaded {
		return nil
	}
	var id Identity
	var state fileState
	err := s.view(func(r *bolt.Reader) (err error) {
		if id, err = readIdentity(r); err != nil {
			return err
		}
		state, err = readState(r)
		return err
	})
	if err != nil {
		return s.nameError("read", err)
	}
	if err := check(s.name, &state); err != nil {
		return s.nameError("open", err)
	}
	size := fileSize(s.path())
	s.expiries = s.loadExpiries(id, &state)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.id = id
	s.state = state
	s.use.size = size
	s.use.wasteUnknown = size > s.disk.tuning.LargeBytes
	s.use.since = time.Now()
	s.loaded = true
	s.disk.watched.add(s)
	s.maxTime = max(s.maxTime, state.maxTime)
	return nil
}

// checkState refuses a file that belongs to another log, is ahead of this one, or has been replaced by an older copy.
func (d *Disk) checkState(name string, state *fileState) error {
	d.mu.Lock()
	covered := d.listed[name]
	d.mu.Unlock()
	switch {
	case state.covered < covered:
		return fmt.Errorf("%w: it %w", ErrCorrupt, datadir.ErrSwapped)
	case state.log != d.log.ID():
		return fmt.Errorf("%w: the commit log that has its newest records is gone", ErrCorrupt)
	case state.covered > d.log.End():
		return fmt.Errorf("%w: the commit log is older than the file: it ends at position %v, and the file has writes up to %v", ErrCorrupt, d.log.End(), state.covered-1)
	}
	return nil
}

// createTemp creates the file that will be renamed to path, which must not exist.
func createTemp(fsys vfs.FS, path string) (vfs.File, error) {
	if _, err := os.Lstat(path); err == nil {
		return nil, fs.ErrExist
	}
	if err := fsys.MakeDir(filepath.Dir(path)); err != nil {
		return nil, err
	}
	return fsys.Create(path+tempSuffix, 0)
}

// createFile durably creates a file with an empty bucket, and opens it. It gets its name only when it is complete.
func createFile(fsys vfs.FS, path, bucket string, meta map[string][]byte) (*bolt.File, error) {
	out, err := createTemp(fsys, path)
	if err != nil {
		return nil, err
	}
	part := path + tempSuffix
	err = errors.Join(bolt.NewWriter(out, bucket).Finish(meta), out.Close())
	var f *bolt.File
	if err == nil {
		f, err = bolt.OpenUnchecked(part)
	}
	if err != nil {
		_ = fsys.Remove(part) // if this fails, the next start removes it
		return nil, err
	}
	if err := vfs.RenameDurably(fsys, part, path); err != nil {
		_ = fsys.Remove(path) // it is empty; a retry creates it again
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// metaValues returns what a store's file holds besides records. tree is nil for a new store.
func metaValues(id Identity, state *fileState, tree *Tree) map[string][]byte {
	identity, _ := json.Marshal(id) // strings and a number: it cannot fail
	values := map[string][]byte{bolt.IdentityKey: identity, bolt.StateKey: state.encode()}
	if tree != nil {
		values[bolt.TreeKey] = tree.Append(nil)
	}
	return values
}

// readTree reads the file's hash tree. A file that has never been flushed has none.
func readTree(tx transaction, t *Tree) error {
	b, err := tx.Value(bolt.Meta, bolt.TreeKey)
	switch {
	case err != nil || t.Parse(b):
		return err
	case b != nil:
		return bolt.Corrupt("a hash tree of %d bytes", len(b))
	}
	*t = Tree{}
	state, err := readState(tx)
	if err == nil && state.digest.Live != 0 {
		err = bolt.Corrupt("%d live records and no hash tree", state.digest.Live)
	}
	return err
}

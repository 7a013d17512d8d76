package storage

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"

	"go.etcd.io/bbolt"

	"github.com/ringcore/ringcore/vnodes/storage/vfs"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// The buckets of a store's file, and the keys in its meta bucket.
const (
	recordsBucket = "records"
	metaBucket    = "meta"
	identityKey   = "identity" // sealed JSON Identity
	stateKey      = "state"    // sealed fileState
	treeKey       = "tree"     // sealed Tree; behind the state, which a start reads
)

// fileState is what a store's file says of itself, written with every checkpoint.
//
//	records, live, bytes, sum, highest time, file id, covered u64 | log id 16
type fileState struct {
	digest  Digest // of the records in the file
	maxTime uint64
	file    uint64       // names the file in the log; no two files ever have the same
	covered wal.Position // the log's entries before it are in the file, or not for it
	log     wal.ID
}

const fileStateSize = 7*8 + 16

// newFileID draws the id of a new file.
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

func decodeFileState(sealed []byte) (fileState, error) {
	b, err := verifyChecksum(stateKey, sealed)
	if err != nil {
		return fileState{}, err
	}
	if len(b) != fileStateSize {
		return fileState{}, corruptBolt("state of %d bytes", len(b))
	}
	u := func(i int) uint64 { return binary.BigEndian.Uint64(b[8*i:]) }
	return fileState{
		digest:  Digest{Records: int64(u(0)), Live: int64(u(1)), Bytes: int64(u(2)), Sum: u(3)},
		maxTime: u(4), file: u(5), covered: wal.Position(u(6)), log: wal.ID(b[56:]),
	}, nil
}

func fileBucket(tx *bbolt.Tx, name string) (*bbolt.Bucket, error) {
	if b := tx.Bucket([]byte(name)); b != nil {
		return b, nil
	}
	return nil, corruptBolt("no bucket %q", name)
}

func readIdentity(tx *bbolt.Tx) (Identity, error) {
	meta, err := fileBucket(tx, metaBucket)
	if err != nil {
		return Identity{}, err
	}
	b, err := verifyChecksum(identityKey, meta.Get([]byte(identityKey)))
	if err != nil {
		return Identity{}, err
	}
	var id Identity
	if err := json.Unmarshal(b, &id); err != nil {
		return Identity{}, fmt.Errorf("identity: %w: %w", ErrCorrupt, err)
	}
	return id, nil
}

func writeState(tx *bbolt.Tx, state *fileState) error {
	meta, err := fileBucket(tx, metaBucket)
	if err != nil {
		return err
	}
	return meta.Put([]byte(stateKey), addChecksum(stateKey, state.encode()))
}

func readState(tx *bbolt.Tx) (fileState, error) {
	meta, err := fileBucket(tx, metaBucket)
	if err != nil {
		return fileState{}, err
	}
	return decodeFileState(meta.Get([]byte(stateKey)))
}

// peekState reads the state from the file at path without opening it as a
// database, in a few small reads: a node has a thousand files when it starts.
func peekState(path string) (fileState, error) {
	sealed, err := peekMeta(path, stateKey)
	if err != nil {
		return fileState{}, err
	}
	return decodeFileState(sealed)
}

// peekMeta reads, so, what lies sealed under key.
func peekMeta(path, key string) (sealed []byte, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return readMetaValue(f, info.Size(), key)
}

// readMetaValue returns the value under key in the meta bucket of a file of size bytes.
func readMetaValue(r io.ReaderAt, size int64, key string) ([]byte, error) {
	p, err := readPages(r, size)
	if err != nil {
		return nil, err
	}
	meta, err := p.topBucket(metaBucket)
	if err != nil {
		return nil, err
	}
	return p.lookup(meta, key)
}

// load reads what the file says of itself, unless that is done.
func (s *diskStore) load() error {
	s.mu.RLock()
	loaded := s.loaded
	s.mu.RUnlock()
	if loaded {
		return nil
	}
	var id Identity
	var state fileState
	err := s.view(func(r *boltReader) (err error) {
		if id, err = readIdentity(r.tx); err != nil {
			return err
		}
		state, err = readState(r.tx)
		return err
	})
	if err != nil {
		return s.nameError("read", err)
	}
	if err := s.disk.checkState(&state); err != nil {
		return s.nameError("open", err)
	}
	size := fileSize(s.path())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.id, s.state, s.use.size, s.loaded = id, state, size, true
	s.maxTime = max(s.maxTime, state.maxTime)
	return nil
}

// checkState refuses a file whose newest records lie in a log that is not here.
func (d *Disk) checkState(state *fileState) error {
	switch {
	case state.log != d.log.ID():
		return fmt.Errorf("%w: the log that its newest records are in is gone", ErrCorrupt)
	case state.covered > d.log.End():
		return fmt.Errorf("%w: the log ends at %v, and the file holds what was at %v", ErrCorrupt, d.log.End(), state.covered-1)
	}
	return nil
}

// createStoreFile makes the file of an empty store, durably: it appears under its
// name only when it is whole.
func createStoreFile(fsys vfs.FS, path string, id Identity, state *fileState) (*boltFile, error) {
	if _, err := os.Lstat(path); err == nil {
		return nil, fs.ErrExist
	}
	if err := fsys.MakeDir(filepath.Dir(path)); err != nil {
		return nil, err
	}
	part := path + tempSuffix
	out, err := fsys.Create(part, 0)
	if err != nil {
		return nil, err
	}
	w := newBoltWriter(out, defaultPageSize())
	w.begin(recordsBucket)
	err = errors.Join(w.finishStore(id, state, nil), out.Close())
	var f *boltFile
	if err == nil {
		f, err = mapBolt(part, false)
	}
	if err != nil {
		_ = fsys.Remove(part) // if that does not succeed the next start does it
		return nil, err
	}
	if err := vfs.RenameDurably(fsys, part, path); err != nil {
		_ = fsys.Remove(path) // it is empty, and the next try makes it anew
		return nil, errors.Join(err, f.close())
	}
	return f, nil
}

// finishStore writes what a store's file says of itself, and ends it. An empty one
// has no tree.
func (w *boltWriter) finishStore(id Identity, state *fileState, tree *Tree) error {
	b, err := json.Marshal(id)
	if err != nil {
		return err
	}
	w.begin(metaBucket)
	w.put([]byte(identityKey), addChecksum(identityKey, b))
	w.put([]byte(stateKey), addChecksum(stateKey, state.encode()))
	if tree != nil {
		w.put([]byte(treeKey), addChecksum(treeKey, tree.Append(nil)))
	}
	return w.finishFile()
}

// writeTree puts the tree of the records in a store's file into it.
func writeTree(tx *bbolt.Tx, t *Tree) error {
	meta, err := fileBucket(tx, metaBucket)
	if err != nil {
		return err
	}
	return meta.Put([]byte(treeKey), addChecksum(treeKey, t.Append(nil)))
}

// readTree reads the tree of the records in a store's file. One that has never had
// records has none.
func readTree(tx *bbolt.Tx, t *Tree) error {
	meta, err := fileBucket(tx, metaBucket)
	if err != nil {
		return err
	}
	sealed := meta.Get([]byte(treeKey))
	if sealed == nil {
		*t = Tree{}
		state, err := readState(tx)
		if err == nil && state.digest.Live != 0 {
			err = corruptBolt("%d live records and no hash tree", state.digest.Live)
		}
		return err
	}
	b, err := verifyChecksum(treeKey, sealed)
	if err == nil && !t.Parse(b) {
		err = corruptBolt("a hash tree of %d bytes", len(b))
	}
	return err
}

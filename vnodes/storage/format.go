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

// The buckets of a store's file, and the keys in its meta bucket. See addChecksum for their
// values.
const (
	recordsBucket = "records"
	metaBucket    = "meta"
	identityKey   = "identity" // Identity as JSON
	stateKey      = "state"    // fileState
	treeKey       = "tree"     // Tree; sorts last, so that startup need not read it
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

func decodeFileState(stored []byte) (fileState, error) {
	b, err := verifyChecksum(stateKey, stored)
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

// peekState reads the state of the file at path in a few small reads, without bbolt.
func peekState(path string) (fileState, error) {
	stored, err := peekMeta(path, stateKey)
	if err != nil {
		return fileState{}, err
	}
	return decodeFileState(stored)
}

// peekMeta is readMetaValue for the file at path.
func peekMeta(path, key string) (stored []byte, err error) {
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

// load reads the file's identity and state, once.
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

// checkState refuses a file that belongs to another log, or is ahead of this one.
func (d *Disk) checkState(state *fileState) error {
	switch {
	case state.log != d.log.ID():
		return fmt.Errorf("%w: the log that its newest records are in is gone", ErrCorrupt)
	case state.covered > d.log.End():
		return fmt.Errorf("%w: the log ends at %v, and the file holds what was at %v", ErrCorrupt, d.log.End(), state.covered-1)
	}
	return nil
}

// createStoreFile durably creates the file of an empty store. It gets its name only when it is
// complete.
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
		_ = fsys.Remove(part) // or the next start does
		return nil, err
	}
	if err := vfs.RenameDurably(fsys, part, path); err != nil {
		_ = fsys.Remove(path) // it is empty; a retry creates it again
		return nil, errors.Join(err, f.close())
	}
	return f, nil
}

// finishStore writes the meta bucket and completes the file. tree is nil for a new store.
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

// writeTree stores the file's hash tree.
func writeTree(tx *bbolt.Tx, t *Tree) error {
	meta, err := fileBucket(tx, metaBucket)
	if err != nil {
		return err
	}
	return meta.Put([]byte(treeKey), addChecksum(treeKey, t.Append(nil)))
}

// readTree reads the file's hash tree. A file that has never been flushed has none.
func readTree(tx *bbolt.Tx, t *Tree) error {
	meta, err := fileBucket(tx, metaBucket)
	if err != nil {
		return err
	}
	stored := meta.Get([]byte(treeKey))
	if stored == nil {
		*t = Tree{}
		state, err := readState(tx)
		if err == nil && state.digest.Live != 0 {
			err = corruptBolt("%d live records and no hash tree", state.digest.Live)
		}
		return err
	}
	b, err := verifyChecksum(treeKey, stored)
	if err == nil && !t.Parse(b) {
		err = corruptBolt("a hash tree of %d bytes", len(b))
	}
	return err
}

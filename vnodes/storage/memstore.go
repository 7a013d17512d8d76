package storage

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tidwall/btree"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/internal/background"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// memFile is what a MemoryStorage keeps under a name; it outlives the stores
// that are opened on it. Records in it are never changed, only replaced.
type memFile struct {
	id       Identity
	number   uint64 // Store.ID
	expiries expiries

	mu      sync.RWMutex // held for one batch, record or chunk, and by CollectTombstones
	records btree.Map[string, vnodes.Record]
	digest  Digest
	tree    Tree
	maxTime uint64
}

// memStore is a Store in memory. Append calls done itself, with no lock held.
type memStore struct {
	file    *memFile
	storage *memoryStorage
	closed  atomic.Bool
}

func (s *memStore) Append(writes []Write, done func(error)) {
	if s.closed.Load() {
		done(ErrClosed)
		return
	}
	if err := CheckWrites(writes); err != nil {
		done(err)
		return
	}
	s.file.enter(writes)
	done(nil)
}

func (f *memFile) enter(writes []Write) {
	found := f.expiries.find(make([]expiring, 0, 4), writes)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.expiries.note(found, writes)
	count := tally{&f.digest, &f.tree}
	for i := range writes {
		key := writes[i].Key
		r := writes[i].Record
		old, had := f.records.Set(string(key), r)
		if had {
			count.remove(key, recordDigest(key, &old))
		}
		count.add(key, recordDigest(key, &r))
		f.maxTime = max(f.maxTime, r.Stamp.Time)
	}
}

// CollectTombstones removes the tombstones older than below from a store in memory.
// Stores on disk lose theirs in flushes; see Options.GCWatermark.
func CollectTombstones(st Store, below uint64) {
	s, ok := st.(*memStore)
	if !ok {
		return
	}
	f := s.file
	f.mu.Lock()
	defer f.mu.Unlock()
	var keys []string
	f.records.Scan(func(key string, r vnodes.Record) bool {
		if r.Deleted() && r.Stamp.Time < below {
			keys = append(keys, key)
		}
		return true
	})
	count := tally{&f.digest, &f.tree}
	for _, key := range keys {
		if r, ok := f.records.Delete(key); ok {
			count.remove([]byte(key), recordDigest([]byte(key), &r))
		}
	}
}

func (s *memStore) Latest(key []byte) (vnodes.Record, bool, error) { return s.Get(key) }

func (s *memStore) Get(key []byte) (vnodes.Record, bool, error) {
	if s.closed.Load() {
		return vnodes.Record{}, false, ErrClosed
	}
	s.file.mu.RLock()
	r, ok := s.file.records.Get(string(key))
	s.file.mu.RUnlock()
	r.Value = bytes.Clone(r.Value)
	return r, ok, nil
}

func (s *memStore) Ascend(from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	return chunk{most: chunkRecords}.scan(s, from, fn)
}

func (s *memStore) fill(c *chunk, from []byte) error {
	if s.closed.Load() {
		return ErrClosed
	}
	s.file.mu.RLock()
	defer s.file.mu.RUnlock()
	add := func(key string, r vnodes.Record) bool { return c.add([]byte(key), &r) }
	switch {
	case c.direction == record.Ascending:
		s.file.records.Ascend(string(from), add)
	case len(from) == 0:
		s.file.records.Reverse(add)
	default:
		s.file.records.Descend(string(from), func(key string, r vnodes.Record) bool { return key == string(from) || add(key, r) })
	}
	return nil
}

func (s *memStore) Digest() Digest {
	s.file.mu.RLock()
	defer s.file.mu.RUnlock()
	return s.file.digest
}

func (s *memStore) Tree() (Tree, error) {
	if s.closed.Load() {
		return Tree{}, ErrClosed
	}
	s.file.mu.RLock()
	defer s.file.mu.RUnlock()
	return s.file.tree, nil
}

func (s *memStore) ID() uint64 { return s.file.number }

func (s *memStore) MaxTime() uint64 {
	s.file.mu.RLock()
	defer s.file.mu.RUnlock()
	return s.file.maxTime
}

func (s *memStore) Sync() error {
	if s.closed.Load() {
		return ErrClosed
	}
	return nil
}

// Close lets the name be opened again; the records stay in the storage.
func (s *memStore) Close() error {
	if s.closed.Swap(true) {
		return ErrClosed
	}
	s.storage.release(s.file)
	return nil
}

func (s *memStore) Drop() error {
	if s.closed.Swap(true) {
		return ErrClosed
	}
	s.storage.forget(s.file)
	return nil
}

// memoryStorage is MemoryStorage.
type memoryStorage struct {
	expires map[string]background.Expires // see Options

	mu    sync.Mutex // held for map operations only
	files map[string]*memFile
	open  map[*memFile]bool
}

// MemoryStorage keeps stores in memory. They can be reopened until the process ends.
func MemoryStorage() Storage { return Options{}.InMemory() }

// InMemory is MemoryStorage with the one option that needs no disk, Expires.
func (o Options) InMemory() Storage {
	return &memoryStorage{expires: o.Expires, files: make(map[string]*memFile), open: make(map[*memFile]bool)}
}

func (m *memoryStorage) Create(id Identity, name string) (Store, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.files[name] != nil {
		return nil, fmt.Errorf("create %s: %w", name, fs.ErrExist)
	}
	f := &memFile{id: id, number: newFileID(), expiries: newExpiries(m.expires, id)}
	m.files[name] = f
	m.open[f] = true
	return &memStore{file: f, storage: m}, nil
}

func (m *memoryStorage) Open(id Identity, name string) (Store, error) {
	if err := checkName(name); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.files[name]
	if f == nil {
		return nil, fmt.Errorf("open %s: %w", name, fs.ErrNotExist)
	}
	if err := f.id.check(id); err != nil {
		return nil, fmt.Errorf("open %s: %w", name, err)
	}
	if m.open[f] {
		return nil, fmt.Errorf("open %s: %w", name, errOpen)
	}
	m.open[f] = true
	return &memStore{file: f, storage: m}, nil
}

func (m *memoryStorage) Rename(st Store, name string) error {
	s, ok := st.(*memStore)
	if !ok || s.storage != m {
		return fmt.Errorf("rename to %s: a store of another storage: %w", name, fs.ErrInvalid)
	}
	if err := checkName(name); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.closed.Load() {
		return fmt.Errorf("rename to %s: %w", name, ErrClosed)
	}
	if m.files[name] != nil {
		return fmt.Errorf("rename to %s: %w", name, fs.ErrExist)
	}
	m.removeLocked(s.file)
	m.files[name] = s.file
	return nil
}

func (m *memoryStorage) List() ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.files)), nil
}

func (m *memoryStorage) Remove(name string) error {
	if err := checkName(name); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if f := m.files[name]; m.open[f] {
		return fmt.Errorf("remove %s: %w", name, errOpen)
	}
	delete(m.files, name)
	return nil
}

// release lets f be opened again.
func (m *memoryStorage) release(f *memFile) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.open, f)
}

// forget deletes f, whatever its name.
func (m *memoryStorage) forget(f *memFile) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.open, f)
	m.removeLocked(f)
}

func (m *memoryStorage) removeLocked(f *memFile) {
	for name, g := range m.files {
		if g == f {
			delete(m.files, name)
		}
	}
}

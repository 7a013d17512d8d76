package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// Journal is a small durable map for a node's own state. Reads come from memory and see
// only what is durable; concurrent changes share one sync. A change that finds the disk
// full fails alone; any other failure is permanent. It is safe for concurrent use.
type Journal struct {
	file *bolt.File // nil: in memory
	path string

	// These belong to the committer.
	size     int64 // of all keys and values, with their overhead in the file
	reserved int64 // how much of the file is allocated

	mu      sync.Mutex        // held for map operations, never over I/O
	values  map[string][]byte // what is durable
	queue   []Change
	running bool // the committer runs; it ends when nothing waits
	closed  bool
	failed  error
	broken  chan struct{}  // closed when failed is set
	wg      sync.WaitGroup // the committer
}

// Part of the file is preallocated, so that a full disk stops neither the clock, nor a handoff or a trim of the commit log
// that would free space. That is journalPages, and journalCopies times the content: bbolt fills pages by half, and one
// commit may copy them all.
const (
	journalPages  = 64
	journalCopies = 4
)

// journalBucket is the only bucket of the file.
const journalBucket = "journal"

// Change sets Key to Value, or deletes it if Value is nil.
type Change struct {
	Key   string
	Value []byte

	raise bool         // keep the old value if it is greater
	done  chan<- error // set on the last change of an Apply
}

// Raise returns a change that makes the number under key at least n.
func Raise(key string, n uint64) Change {
	return Change{Key: key, Value: binary.BigEndian.AppendUint64(nil, n), raise: true}
}

// OpenJournal opens or creates the journal at path. A journal that is missing next to store files
// is ErrCorrupt: only it records which files are complete and which times were issued.
func OpenJournal(path string) (*Journal, error) {
	f, err := bolt.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = createJournal(path)
	}
	if err != nil {
		return nil, fmt.Errorf("open journal: %w", err)
	}
	j := MemoryJournal()
	j.file = f
	j.path = path
	if err := f.View(j.load); err != nil {
		return nil, fmt.Errorf("open journal: %w", errors.Join(err, f.Close()))
	}
	if err := j.reserve(); err != nil && !vfs.IsDiskFull(err) {
		return nil, fmt.Errorf("open journal: %w", errors.Join(err, f.Close()))
	}
	return j, nil
}

// reserve allocates more of the file if the content has grown.
func (j *Journal) reserve() error {
	step := journalPages * j.file.PageSize()
	wanted := step + (journalCopies*j.size+step/2)/step*step
	if wanted <= j.reserved {
		return nil
	}
	err := vfs.Reserve(j.path, wanted)
	if err == nil {
		j.reserved = wanted
	}
	return err
}

// put changes the map in memory. The caller holds mu, or has not shared j yet.
func (j *Journal) put(key string, value []byte) {
	const overhead = 32 // an element of a page, and a checksum
	if old, had := j.values[key]; had {
		j.size -= int64(len(key) + len(old) + overhead)
		delete(j.values, key)
	}
	if value != nil {
		j.size += int64(len(key) + len(value) + overhead)
		j.values[key] = value
	}
}

// ReplaceJournal atomically replaces a journal that is damaged, or is missing next to store files, by one that has only
// key. The caller must no longer take those files for complete.
func (Options) ReplaceJournal(path, key string) error {
	path, err := system.Target(path)
	if err != nil {
		return err
	}
	part := path + ".new" + tempSuffix
	if err := vfs.RemoveDurably(vfs.OS{}, part); err != nil {
		return err
	}
	f, err := createFile(vfs.OS{}, part, journalBucket, nil)
	if err != nil {
		return err
	}
	err = f.Update(func(tx *bolt.Tx) error { return tx.SetValue(journalBucket, key, []byte{}) })
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	return vfs.RenameDurably(vfs.OS{}, part, path)
}

// ReadJournal returns an in-memory copy of the journal at path, empty if there is none.
func ReadJournal(path string) (*Journal, error) {
	j := MemoryJournal()
	f, err := bolt.OpenReadOnly(path)
	if errors.Is(err, fs.ErrNotExist) {
		return j, nil
	}
	if err != nil {
		return nil, fmt.Errorf("open journal: %w", err)
	}
	err = f.View(j.load)
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, fmt.Errorf("read journal: %w", err)
	}
	return j, nil
}

// MemoryJournal returns a journal without a file, for use with MemoryStorage.
func MemoryJournal() *Journal {
	return &Journal{values: make(map[string][]byte), broken: make(chan struct{})}
}

func createJournal(path string) (*bolt.File, error) {
	if orphans := system.Glob(filepath.Dir(path), "*/*.bolt"); len(orphans) > 0 {
		return nil, fmt.Errorf("%s is missing and %s is there: %w", filepath.Base(path), filepath.Base(orphans[0]), ErrCorrupt)
	}
	return createFile(vfs.OS{}, path, journalBucket, nil)
}

// load reads everything into memory.
func (j *Journal) load(r *bolt.Reader) error {
	return r.Values(journalBucket, func(key string, value []byte) { j.put(key, append([]byte{}, value...)) })
}

// Get returns the value under key. The caller must not change it.
func (j *Journal) Get(key string) ([]byte, bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	value, ok := j.values[key]
	return value, ok
}

// Uint64 returns the big-endian number under key, 0 if there is none.
func (j *Journal) Uint64(key string) uint64 {
	if b, _ := j.Get(key); len(b) == 8 {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

// Keys returns the keys that begin with prefix, sorted and with prefix removed.
func (j *Journal) Keys(prefix string) []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	var names []string
	for key := range j.values {
		if name, ok := strings.CutPrefix(key, prefix); ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Failed is closed when the journal has failed permanently. Err says why.
func (j *Journal) Failed() <-chan struct{} { return j.broken }

// Err is why all changes fail, nil if they do not.
func (j *Journal) Err() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.failed
}

// Close waits for changes under way and releases the file.
func (j *Journal) Close() error {
	j.mu.Lock()
	if j.closed {
		j.mu.Unlock()
		return ErrClosed
	}
	j.closed = true
	j.mu.Unlock()
	j.wg.Wait()
	if j.file == nil {
		return nil
	}
	return j.file.Close()
}

// Set durably sets key, or deletes it if value is nil.
func (j *Journal) Set(key string, value []byte) error {
	return <-j.Apply(Change{Key: key, Value: value})
}

// Apply makes one or more changes durable, atomically and in call order. The channel receives the
// result.
func (j *Journal) Apply(changes ...Change) <-chan error {
	done := make(chan error, 1)
	changes[len(changes)-1].done = done // the whole queue goes into one transaction
	j.mu.Lock()
	if j.closed {
		j.mu.Unlock()
		done <- ErrClosed
		return done
	}
	j.queue = append(j.queue, changes...)
	if !j.running {
		j.running = true
		j.wg.Go(j.commitAll)
	}
	j.mu.Unlock()
	return done
}

// commitAll is the committer goroutine. Changes queued during one transaction form the next.
func (j *Journal) commitAll() {
	for {
		j.mu.Lock()
		changes := j.queue
		err := j.failed
		j.queue = nil
		if len(changes) == 0 {
			j.running = false
			j.mu.Unlock()
			return
		}
		j.resolveRaises(changes)
		j.mu.Unlock()
		if err == nil {
			if err = j.commit(changes); err != nil {
				err = fmt.Errorf("write journal: %w", err)
			}
		}
		j.publish(changes, err)
		if err == nil && j.file != nil {
			_ = j.reserve() // the next commit tries again
		}
		for _, c := range changes {
			if c.done != nil {
				c.done <- err
			}
		}
	}
}

// resolveRaises gives each Raise the greatest value of its key so far. The caller holds mu.
func (j *Journal) resolveRaises(changes []Change) {
	highest := make(map[string][]byte)
	for i := range changes {
		if c := &changes[i]; c.raise {
			c.Value = slices.MaxFunc([][]byte{c.Value, highest[c.Key], j.values[c.Key]}, bytes.Compare)
			highest[c.Key] = c.Value
		}
	}
}

// commit writes changes, in their order, in one transaction.
func (j *Journal) commit(changes []Change) error {
	if j.file == nil {
		return nil
	}
	return j.file.Update(func(tx *bolt.Tx) error {
		for _, c := range changes {
			if err := tx.SetValue(journalBucket, c.Key, c.Value); err != nil {
				return err
			}
		}
		return nil
	})
}

// publish makes committed changes visible, or records a permanent failure.
func (j *Journal) publish(changes []Change, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if err != nil {
		if j.failed == nil && !vfs.IsRetryable(err) {
			j.failed = err
			close(j.broken)
		}
		return
	}
	for _, c := range changes {
		j.put(c.Key, c.Value)
	}
}

package raftfiles

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/ringcore/ringcore/internal/platform/datadir"
)

// Folder is raft's log, stable store and snapshot store.
type Folder struct {
	cfg Config

	// writing is held over all I/O. Its holder may read the content without mu, since nobody else changes that.
	writing sync.Mutex
	file    *openLog // nil if it could not be opened again, and after Close
	checked fingerprint
	markDue bool // the folder still has the mark of the last run; Check renews it

	mu       sync.Mutex // held to read or change the content below, never over I/O
	log      logContent
	snapshot *snapshot // nil if there is none
}

var (
	_ raft.LogStore      = (*Folder)(nil)
	_ raft.StableStore   = (*Folder)(nil)
	_ raft.SnapshotStore = (*Folder)(nil)
)

// Path returns the path of the log's file.
func (f *Folder) Path() string { return filepath.Join(f.cfg.Dir, LogFile) }

// FirstIndex implements raft.LogStore.
func (f *Folder) FirstIndex() (uint64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	first, _ := f.log.span()
	return first, nil
}

// LastIndex implements raft.LogStore.
func (f *Folder) LastIndex() (uint64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, last := f.log.span()
	return last, nil
}

// GetLog implements raft.LogStore.
func (f *Folder) GetLog(index uint64, l *raft.Log) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	entry := f.log.entries[index]
	if entry == nil {
		return raft.ErrLogNotFound
	}
	*l = *entry
	return nil
}

// StoreLog implements raft.LogStore.
func (f *Folder) StoreLog(l *raft.Log) error { return f.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. It refuses a damaged entry, which the leader of an older release may send.
func (f *Folder) StoreLogs(logs []*raft.Log) (err error) {
	summed := make([]*raft.Log, len(logs))
	for i, l := range logs {
		if summed[i], err = withChecksum(l); err != nil {
			return fmt.Errorf("the leader's log is damaged: %w", err)
		}
	}
	f.writing.Lock()
	defer f.writing.Unlock()
	return f.change(func(s *raftboltdb.BoltStore) error { return s.StoreLogs(summed) }, func() {
		for _, l := range summed {
			f.log.entries[l.Index] = l
		}
	})
}

// DeleteRange implements raft.LogStore.
func (f *Folder) DeleteRange(first, last uint64) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	return f.change(func(s *raftboltdb.BoltStore) error { return s.DeleteRange(first, last) }, func() {
		maps.DeleteFunc(f.log.entries, func(index uint64, _ *raft.Log) bool { return first <= index && index <= last })
	})
}

// Get implements raft.StableStore.
func (f *Folder) Get(key []byte) ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	value, ok := f.log.values[string(key)]
	if !ok {
		return nil, raftboltdb.ErrKeyNotFound
	}
	return value, nil
}

// GetUint64 implements raft.StableStore.
func (f *Folder) GetUint64(key []byte) (uint64, error) {
	value, err := f.Get(key)
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}

// Set implements raft.StableStore.
func (f *Folder) Set(key, value []byte) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	return f.set(string(key), value)
}

// SetUint64 implements raft.StableStore.
func (f *Folder) SetUint64(key []byte, value uint64) error {
	return f.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// Close gives the folder its last mark, so that no copy which was made while it was open passes for it.
func (f *Folder) Close() error {
	f.writing.Lock()
	defer f.writing.Unlock()
	if f.file != nil && f.file.held.Check() == nil {
		_ = f.renewMark() // the mark of the start still matches
	}
	return f.closeFile()
}

// The methods below need f.writing, unless f is not shared yet.

// change writes to the log's file, and then makes the same change in memory.
func (f *Folder) change(inFile func(*raftboltdb.BoltStore) error, inMemory func()) error {
	if f.file == nil {
		return errors.New("the file of raft's log is not open")
	}
	if err := f.file.guard(func() error { return inFile(f.file.store) }); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	inMemory()
	return nil
}

func (f *Folder) set(key string, value []byte) error {
	stored := encodeValue(key, value)
	return f.change(func(s *raftboltdb.BoltStore) error { return s.Set([]byte(key), stored) }, func() {
		f.log.values[key] = stored[:len(value):len(value)]
	})
}

func (f *Folder) renewMark() error {
	f.markDue = false
	return f.cfg.Marks.Renew(f.cfg.Dir, func(mark datadir.Mark) error {
		text, _ := json.Marshal(mark) // strings and a number
		return f.set(markKey, text)
	})
}

func (f *Folder) openFile() (err error) {
	f.file, err = openLogFile(f.Path())
	return err
}

func (f *Folder) closeFile() error {
	file := f.file
	f.file = nil
	if file == nil {
		return nil
	}
	return file.close()
}

// rewriteLog replaces the log's file by one that has what is in memory.
func (f *Folder) rewriteLog() error {
	_ = f.closeFile() // its content no longer counts
	if err := writeLog(f.Path(), &f.log); err != nil {
		return fmt.Errorf("write %s: %w", f.Path(), err)
	}
	return f.openFile()
}

// storeSnapshot stores s in place of the snapshot before it.
func (f *Folder) storeSnapshot(s *snapshot) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	old := f.snapshot
	if old != nil && !s.isAfter(old) {
		return nil
	}
	if err := s.write(f.cfg.Dir, f.cfg.Node); err != nil {
		return fmt.Errorf("write raft's snapshot: %w", err)
	}
	f.mu.Lock()
	f.snapshot = s
	f.mu.Unlock()
	if old == nil {
		return f.requireSnapshot(nil)
	}
	return f.requireSnapshot([]string{filepath.Join(f.cfg.Dir, snapshotsDir, old.meta.ID)})
}

// requireSnapshot notes in the log that the snapshot must exist, and then deletes the folders of others. The entries alone
// would not show its loss: a snapshot from the leader may lie beyond all of them.
func (f *Folder) requireSnapshot(others []string) error {
	if index := f.snapshot.index(); index != f.log.number(snapshotKey) {
		if err := f.set(snapshotKey, binary.BigEndian.AppendUint64(nil, index)); err != nil {
			return err
		}
	}
	return removeAll(others)
}

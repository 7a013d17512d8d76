package raftfiles

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/internal/platform/system"
)

// The names that raft's FileSnapshotStore uses. Each snapshot is a folder with the two files.
const (
	snapshotsDir = "snapshots"
	metaFile     = "meta.json"
	stateFile    = "state.bin"
	tempSuffix   = ".tmp"
)

// snapshot is one of raft's snapshots, in memory. It is never changed.
type snapshot struct {
	meta  raft.SnapshotMeta
	state []byte
}

// storedMeta is meta.json.
type storedMeta struct {
	raft.SnapshotMeta
	CRC      []byte // of state.bin: CRC-64 with the ECMA polynomial
	Checksum []byte `json:",omitempty"` // of the fields above, and of the node's id
}

func (m storedMeta) checksum(node string) []byte {
	m.Checksum = nil
	b, _ := json.Marshal(m) // strings, numbers and bytes
	return appendChecksum(nil, []byte(node), b)
}

func stateCRC(state []byte) []byte {
	return binary.BigEndian.AppendUint64(nil, crc64.Checksum(state, crc64.MakeTable(crc64.ECMA)))
}

// readSnapshot verifies the snapshot in dir. summed is false if its meta.json has no checksum.
func readSnapshot(dir, node string) (s *snapshot, summed bool, err error) {
	text, err := os.ReadFile(filepath.Join(dir, metaFile))
	if err != nil {
		return nil, false, err
	}
	state, err := os.ReadFile(filepath.Join(dir, stateFile))
	if err != nil {
		return nil, false, err
	}
	var m storedMeta
	err = json.Unmarshal(text, &m)
	summed = len(m.Checksum) > 0
	named := m.ID == filepath.Base(dir) && strings.HasPrefix(m.ID, fmt.Sprintf("%d-%d-", m.Term, m.Index))
	if err != nil || !named || summed && !bytes.Equal(m.Checksum, m.checksum(node)) {
		return nil, false, fmt.Errorf("%s %w", filepath.Join(dir, metaFile), errDamaged)
	}
	if !bytes.Equal(m.CRC, stateCRC(state)) || m.Size != int64(len(state)) {
		return nil, false, fmt.Errorf("%s %w", filepath.Join(dir, stateFile), errDamaged)
	}
	return &snapshot{m.SnapshotMeta, state}, summed, nil
}

var errDamaged = errors.New("is damaged, or is another node's")

// isDamage tells an error about a file's content from one that may pass, such as a lack of descriptors.
func isDamage(err error) bool {
	return errors.Is(err, errDamaged) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EIO)
}

// foundSnapshots is what the folder of snapshots holds.
type foundSnapshots struct {
	newest *snapshot // of the intact ones; nil if there is none
	summed bool      // newest has a checksum
	others []string  // the folders of all other snapshots, intact or not
	damage error     // of one of those
}

// findSnapshots reads the snapshots of the raft folder dir. An error says nothing about their content.
func findSnapshots(dir, node string) (found foundSnapshots, err error) {
	dir = filepath.Join(dir, snapshotsDir)
	entries, err := system.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return found, err
	}
	var paths []string
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		if system.IsLink(path) {
			return found, fmt.Errorf("%w: raft would ignore the snapshot %s: move it back, and link %s instead", system.ErrBadLink, path, dir)
		}
		if entry.IsDir() && isSnapshotName(entry.Name()) {
			paths = append(paths, path)
		}
	}
	for _, path := range paths {
		if strings.HasSuffix(path, tempSuffix) {
			continue
		}
		s, summed, err := readSnapshot(path, node)
		switch {
		case isDamage(err):
			found.damage = err
		case err != nil:
			return found, err
		case found.newest == nil || s.isAfter(found.newest):
			found.newest = s
			found.summed = summed
		}
	}
	found.others = slices.DeleteFunc(paths, func(path string) bool { return found.newest != nil && filepath.Base(path) == found.newest.meta.ID })
	return found, nil
}

// isSnapshotName tells a snapshot's folder from one that an operator keeps on the same volume.
func isSnapshotName(name string) bool {
	var term, index, millis uint64
	_, err := fmt.Sscanf(name, "%d-%d-%d", &term, &index, &millis)
	return err == nil
}

// isAfter orders snapshots as raft does.
func (s *snapshot) isAfter(other *snapshot) bool {
	a, b := &s.meta, &other.meta
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index), cmp.Compare(a.ID, b.ID)) > 0
}

// index returns the index of the last entry that s includes; 0 if s is nil.
func (s *snapshot) index() uint64 {
	if s == nil {
		return 0
	}
	return s.meta.Index
}

// write stores s in the raft folder dir. A new snapshot gets its name only when it is complete.
func (s *snapshot) write(dir, node string) error {
	parent := filepath.Join(dir, snapshotsDir)
	final := filepath.Join(parent, s.meta.ID)
	if _, err := os.Stat(final); err == nil {
		return s.writeFiles(final, node)
	}
	if err := os.MkdirAll(final+tempSuffix, 0o700); err != nil {
		return err
	}
	if err := s.writeFiles(final+tempSuffix, node); err != nil {
		return errors.Join(err, os.RemoveAll(final+tempSuffix))
	}
	if err := os.Rename(final+tempSuffix, final); err != nil {
		return err
	}
	return errors.Join(system.SyncDir(parent), system.SyncDir(dir))
}

func (s *snapshot) writeFiles(dir, node string) error {
	m := storedMeta{SnapshotMeta: s.meta, CRC: stateCRC(s.state)}
	m.Checksum = m.checksum(node)
	text, _ := json.Marshal(m) // strings, numbers and bytes
	if err := system.ReplaceFile(filepath.Join(dir, stateFile), s.state); err != nil {
		return err
	}
	return system.ReplaceFile(filepath.Join(dir, metaFile), append(text, '\n'))
}

// Create implements raft.SnapshotStore.
func (f *Folder) Create(version raft.SnapshotVersion, index, term uint64, conf raft.Configuration, confIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	id := fmt.Sprintf("%d-%d-%d", term, index, time.Now().UnixMilli())
	meta := raft.SnapshotMeta{Version: version, ID: id, Index: index, Term: term, Configuration: conf, ConfigurationIndex: confIndex}
	return &sink{folder: f, meta: meta}, nil
}

// List implements raft.SnapshotStore. A Folder keeps only the newest snapshot.
func (f *Folder) List() ([]*raft.SnapshotMeta, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.snapshot == nil {
		return nil, nil
	}
	return []*raft.SnapshotMeta{new(f.snapshot.meta)}, nil
}

// Open implements raft.SnapshotStore.
func (f *Folder) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.snapshot == nil || f.snapshot.meta.ID != id {
		return nil, nil, fmt.Errorf("snapshot %s has been replaced", id)
	}
	return new(f.snapshot.meta), io.NopCloser(bytes.NewReader(f.snapshot.state)), nil
}

// sink collects a snapshot in memory, and stores it when it is closed.
type sink struct {
	bytes.Buffer
	folder *Folder
	meta   raft.SnapshotMeta
	ended  bool // raft closes a sink twice
}

// ID implements raft.SnapshotSink.
func (s *sink) ID() string { return s.meta.ID }

// Cancel implements raft.SnapshotSink.
func (s *sink) Cancel() error {
	s.ended = true
	return nil
}

// Close implements raft.SnapshotSink.
func (s *sink) Close() error {
	if s.ended {
		return nil
	}
	s.ended = true
	s.meta.Size = int64(s.Len())
	return s.folder.storeSnapshot(&snapshot{s.meta, s.Bytes()})
}

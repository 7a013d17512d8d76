package storage

import (
	"encoding/binary"
	"fmt"
	"maps"

	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// note says which file a store has, and how far that is flushed at least.
//
//	log id 16 | file id u64 | covered u64
//
// The zero note says only that there is a file.
type note struct {
	log     wal.ID
	file    uint64
	covered wal.Position
}

const noteSize = 16 + 8 + 8

func noteOf(state *fileState) note { return note{state.log, state.file, state.covered} }

func (n note) encode() []byte {
	b := append(make([]byte, 0, noteSize), n.log[:]...)
	b = binary.BigEndian.AppendUint64(b, n.file)
	return binary.BigEndian.AppendUint64(b, uint64(n.covered))
}

func parseNote(b []byte) note {
	if len(b) != noteSize {
		return note{}
	}
	return note{wal.ID(b), binary.BigEndian.Uint64(b[16:]), wal.Position(binary.BigEndian.Uint64(b[24:]))}
}

// isMetBy reports whether a file with that state is the noted one, and has all that it had then.
func (n note) isMetBy(state *fileState) bool {
	return n == note{} || n.log == state.log && n.file == state.file && n.covered <= state.covered
}

// notes vouch for the files of a Disk's stores. They are kept outside of the stores' folders, in the node's journal.
//
// A file that is intact may still be the wrong one: an older copy, or that of a volume which was not mounted for a while.
// The commit log cannot show that, since it is trimmed behind whatever a file has flushed. So the log is trimmed only
// after the notes say how far each file is flushed. At a start, a missing file is blocked. So is one that is behind its
// note, unless the log still has all the entries that it lacks, or Options.Incomplete accepts the loss.
//
// A note never claims more than its file holds, also after a crash: it is written after the file is created or flushed,
// and deleted before the file is deleted or renamed. A file without a note is trusted, and gets one.
type notes struct {
	store func(changes map[string][]byte) error // Options.Note; without it there are no notes

	mu      system.LongLock // held during store
	byName  map[string]note
	unsaved map[string][]byte // the changes that store has not taken yet
}

func newNotes(opts *Options) *notes {
	all := &notes{store: opts.Note, byName: make(map[string]note), unsaved: make(map[string][]byte)}
	for name, b := range opts.Notes {
		all.byName[name] = parseNote(b)
	}
	return all
}

// set durably gives files their notes.
func (all *notes) set(changed map[string]note) error {
	return all.change(func() {
		for name, n := range changed {
			all.put(name, n)
		}
	})
}

// forget durably deletes the notes of files.
func (all *notes) forget(names ...string) error {
	return all.change(func() {
		for _, name := range names {
			if _, noted := all.byName[name]; noted {
				delete(all.byName, name)
				all.unsaved[name] = nil
			}
		}
	})
}

// advance durably moves the existing notes up to what their files cover. It adds none, since a file whose note is gone is
// about to be deleted or renamed.
func (all *notes) advance(flushed func() map[string]wal.Position) error {
	return all.change(func() {
		for name, covered := range flushed() {
			if n := all.byName[name]; n.file != 0 && n.covered < covered {
				n.covered = covered
				all.put(name, n)
			}
		}
	})
}

func (all *notes) put(name string, n note) {
	if all.byName[name] != n {
		all.byName[name] = n
		all.unsaved[name] = n.encode()
	}
}

// change runs edit, and stores all that is unsaved in one commit. After a failure, the next change tries again.
func (all *notes) change(edit func()) error {
	if all.store == nil {
		return nil
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	edit()
	if len(all.unsaved) == 0 {
		return nil
	}
	if err := all.store(all.unsaved); err != nil {
		return fmt.Errorf("note the stores' files: %w", err)
	}
	all.unsaved = make(map[string][]byte)
	return nil
}

// noteFile gives the file of s a note under its present name. No flush of s is running.
func (s *diskStore) noteFile() error {
	s.mu.RLock()
	changed := map[string]note{s.name: noteOf(&s.state)}
	s.mu.RUnlock()
	return s.disk.notes.set(changed)
}

// flushed returns how far each file is flushed, by name.
func (d *Disk) flushed() map[string]wal.Position {
	d.mu.Lock()
	defer d.mu.Unlock()
	covered := maps.Clone(d.listed)
	for name, s := range d.stores {
		s.mu.RLock()
		covered[name] = max(covered[name], s.state.covered)
		s.mu.RUnlock()
	}
	for name := range d.blocked { // its note is that of the right file
		delete(covered, name)
	}
	return covered
}

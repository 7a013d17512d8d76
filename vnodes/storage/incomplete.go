package storage

import (
	"fmt"
	"slices"

	"github.com/ringcore/ringcore/vnodes/storage/internal/bolt"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
	"github.com/ringcore/ringcore/vnodes/storage/wal"
)

// This file decides, after the log's replay, which stores lack acknowledged writes. Such a store is blocked, unless
// Options.Incomplete accepts the loss.

// trace is what the replay has met of a file that is not as its note says.
type trace struct {
	note    note
	first   wal.Position // of the entries that the noted file lacks; MaxPosition if there are none
	reached bool         // the last entry that the noted file has flushed is in the log too
}

// traceSuspects prepares a trace for each file that is missing, unreadable or not as its note says.
func (r *recovery) traceSuspects() {
	for name, n := range r.disk.notes.byName {
		if s := r.byFile[n.file]; s == nil || s.name != name || !n.isMetBy(&s.state) {
			r.traces[n.file] = &trace{note: n, first: wal.MaxPosition}
		}
	}
}

// follow notes a log entry in its file's trace. The zero note names no file, so any entry without a store may be its.
func (r *recovery) follow(file uint64, at wal.Position) {
	t := r.traces[file]
	if t == nil && r.byFile[file] == nil {
		t = r.traces[0]
	}
	if t == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	t.reached = t.reached || at+1 == t.note.covered
	if at >= t.note.covered {
		t.first = min(t.first, at)
	}
}

// findHole returns why a store lacks acknowledged writes, or nil. hole is the position of its first gap in the log: its
// entries before that can be replayed onto its file. It is 0 if none can, and MaxPosition if no gap is known.
func (r *recovery) findHole(s *diskStore) (hole wal.Position, why error) {
	d := r.disk
	hole = wal.MaxPosition
	for _, lost := range r.damages {
		own := lost.Stream == s.state.file && lost.From >= s.state.covered
		anybodys := lost.Stream == 0 && lost.To > s.state.covered
		if own || anybodys {
			hole = min(hole, lost.From)
			why = fmt.Errorf("%w: the commit log is damaged at position %v", ErrCorrupt, hole)
		}
	}
	n := d.notes.byName[s.name]
	if !n.isMetBy(&s.state) {
		continued := n.log == s.state.log && n.file == s.state.file && s.state.covered >= d.log.Start()
		if !continued {
			return 0, errOld
		}
		if t := r.traces[n.file]; !t.reached { // else the replay has brought it up to date
			return hole, errOld
		}
	}
	if err := d.checkState(s.name, &s.state); err != nil {
		return 0, err
	}
	return hole, why
}

var (
	errOld = fmt.Errorf("%w: it is not the file that this node has last written, but an older copy, "+
		"or is on a volume that was not mounted while the node ran", ErrCorrupt)
	errMissing = fmt.Errorf("%w: its file is gone", ErrCorrupt)
)

// blockIncomplete blocks the stores that lack acknowledged writes. It returns the holes of those whose loss is accepted.
func (r *recovery) blockIncomplete() (holes map[*diskStore]wal.Position) {
	d := r.disk
	holes = make(map[*diskStore]wal.Position)
	for _, s := range r.byFile {
		hole, why := r.findHole(s)
		if why == nil || d.blocked[s.name] != nil {
			continue
		}
		why = r.ask(s, why)
		if why == nil {
			holes[s] = hole
			continue
		}
		d.blocked[s.name] = &blocked{err: why, from: wal.MaxPosition}
		if hole != 0 {
			d.blocked[s.name].from = s.state.covered
		}
	}
	for name := range d.notes.byName {
		if _, listed := d.listed[name]; !listed {
			d.blocked[name] = &blocked{err: errMissing, from: wal.MaxPosition, missing: true}
		}
	}
	return holes
}

// ask returns nil if the loss of the writes that s lacks is accepted.
func (r *recovery) ask(s *diskStore, why error) error {
	id, err := peekIdentity(s.path())
	if err != nil || r.disk.opts.Incomplete == nil {
		return why
	}
	return r.disk.opts.Incomplete(s.name, id, why)
}

// keepLog keeps the entries of the blocked stores' right files, which may come back.
func (r *recovery) keepLog() {
	for name, b := range r.disk.blocked {
		n, noted := r.disk.notes.byName[name]
		if t := r.traces[n.file]; noted && t != nil && t.first != wal.MaxPosition {
			b.from = min(b.from, t.first)
			b.stream = n.file
			b.err = fmt.Errorf("%w; the commit log is kept for its newest writes, and grows meanwhile", b.err)
		}
	}
}

// judge blocks the stores that lack writes, or lets them go on with what they have.
func (r *recovery) judge() error {
	d := r.disk
	holes := r.blockIncomplete()
	var ahead wal.Position
	for s := range holes {
		if s.state.log == d.log.ID() && s.state.covered > d.log.End() {
			ahead = max(ahead, s.state.covered)
		}
	}
	if ahead != 0 {
		// The log must go on beyond these files, or a replay would skip their next entries. It has lost all up to there.
		r.damages = append(r.damages, wal.Damage{From: d.log.End(), To: wal.MaxPosition})
		holes = r.blockIncomplete()
	}
	r.keepLog()
	if len(holes) == 0 {
		return nil
	}
	if err := r.replayUpTo(holes, ahead); err != nil {
		return err
	}
	for s := range holes {
		r.accepted = append(r.accepted, s)
	}
	return nil
}

// replayUpTo opens the log again, and gives the stores only the entries before their holes. A later entry may build on a
// lost one, so this leaves each store in a state that it once had. The log then continues beyond the position ahead.
func (r *recovery) replayUpTo(holes map[*diskStore]wal.Position, ahead wal.Position) error {
	if err := r.disk.log.Close(); err != nil {
		return err
	}
	for s := range holes {
		s.active.free()
	}
	_, err := r.disk.openLog(ahead, func(file uint64, at wal.Position, payload []byte) {
		if at < holes[r.byFile[file]] {
			r.replay(file, at, payload)
		}
	})
	return err
}

// startAnew makes the stores whose loss is accepted independent of the log so far. One that fails stays as it was.
func (r *recovery) startAnew() {
	d := r.disk
	for _, s := range r.accepted {
		from := s.state.covered
		d.stores[s.name] = s
		err := s.startAnew()
		if err == nil {
			d.accepted = append(d.accepted, s.name)
			continue
		}
		d.logger.Error("the loss of a partition's writes was accepted, but its file could not be updated: check the disk, and start again", "name", s.name, "err", err)
		d.blocked[s.name] = &blocked{err: err, from: from}
		delete(d.stores, s.name)
		d.memtableBytes.Add(-s.freeMemtables())
		_ = s.file.close(s) // it is blocked
	}
}

// startAnew flushes the store, and has its file cover the whole log. Later replays then meet neither the hole nor the
// entries behind it.
func (s *diskStore) startAnew() error {
	if err := s.loadIf(func(string, *fileState) error { return nil }); err != nil {
		return err
	}
	s.flushWaiters.Add(1)
	defer s.flushWaiters.Add(-1)
	if err := s.flush(); err != nil {
		return err
	}
	w := &flushJob{state: s.state}
	w.state.log = s.disk.log.ID()
	w.state.covered = s.disk.log.Durable()
	if err := s.file.use(s, func(f *bolt.File) error { return w.commit(f, nil, true, &w.state) }); err != nil {
		return err
	}
	s.install(w, &w.state, s.use)
	s.disk.listed[s.name] = w.state.covered
	return nil
}

// noteFiles notes the present state of each file that has no note or the zero note, or whose loss was accepted. It skips
// blocked files.
func (r *recovery) noteFiles() error {
	d := r.disk
	changed := make(map[string]note)
	for _, s := range r.byFile {
		isNew := d.notes.byName[s.name] == note{} || slices.Contains(d.accepted, s.name)
		if isNew && d.blocked[s.name] == nil {
			changed[s.name] = noteOf(&s.state)
		}
	}
	if err := d.notes.set(changed); !vfs.IsRetryable(err) { // else they are stored before the next trim
		return err
	}
	return nil
}

// AcceptedLosses returns the names of the stores that go on without some writes since this start; see Options.Incomplete.
func (d *Disk) AcceptedLosses() []string { return slices.Sorted(slices.Values(d.accepted)) }

package storage

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strconv"

	"github.com/ringcore/ringcore/vnodes/internal/background"
	"github.com/ringcore/ringcore/vnodes/storage/internal/record"
)

// A store whose records can expire keeps a background.Schedule of them. After each flush it saves that in a file of
// its own, which names the log position that the store's file covers. The log's replay brings all later records.
//
// The saved schedule only spares a survey, so it is not synced. One that is missing, damaged or of another position is
// ignored. That is also what happens after a release that keeps no schedules has flushed the store.

// schedulesDir has the saved schedules, by file id. No release takes a name in it for a store's.
const schedulesDir = "@expiry"

// expiries is the schedule of a store. It is zero if nothing in the store expires.
type expiries struct {
	expires  background.Expires
	schedule *background.Schedule
}

// newExpiries returns the expiries of an empty store. Hints are delivered, and never swept.
func newExpiries(byService map[string]background.Expires, id Identity) expiries {
	expires := byService[id.Service]
	if expires == nil || id.For != "" {
		return expiries{}
	}
	return expiries{expires, background.NewSchedule(false)}
}

// expiring is one of the writes of an append.
type expiring struct {
	index int
	due   background.Due
}

// find appends those of writes that expire to found. It calls the service's code, so the store must not be locked.
func (e expiries) find(found []expiring, writes []Write) []expiring {
	if e.expires == nil {
		return found
	}
	for i := range writes {
		if at := e.expires(writes[i].Record); !at.IsZero() {
			found = append(found, expiring{i, background.DueAt(at)})
		}
	}
	return found
}

// note adds the result of find to the schedule. The caller holds the lock under which it inserts the writes, so that
// neither a sweep nor a flush sees a record without its note, or the reverse.
func (e expiries) note(found []expiring, writes []Write) {
	for _, f := range found {
		e.schedule.Note(writes[f.index].Key, f.due)
	}
}

// Schedule returns nil if the store's records do not expire.
func (s *diskStore) Schedule() *background.Schedule { return s.expiries.schedule }

// Schedule returns nil if the store's records do not expire.
func (s *memStore) Schedule() *background.Schedule { return s.file.expiries.schedule }

// loadExpiries returns the expiries of the file and of the replayed records. The caller holds flushMu, and nothing
// has been appended yet.
func (s *diskStore) loadExpiries(id Identity, state *fileState) expiries {
	e := newExpiries(s.disk.opts.Expires, id)
	if e.expires == nil {
		return e
	}
	saved, _ := os.ReadFile(s.disk.schedulePath(state.file)) // Restore refuses what is incomplete
	e.schedule = background.Restore(saved, state.version())
	if e.schedule == nil {
		e.schedule = background.NewSchedule(state.digest.Records > 0)
	}
	for number := range uint32(s.active.Len()) {
		v := s.active.Newest(number)
		e.schedule.Note(v.Key, background.DueAt(e.expires(record.Unverified(v.Stored))))
	}
	return e
}

// version changes whenever a file has got records that the log would not replay.
func (s *fileState) version() []byte {
	b := binary.BigEndian.AppendUint64(nil, s.file)
	return binary.BigEndian.AppendUint64(b, uint64(s.covered))
}

// SaveSchedule saves what a survey has learned about a store that is not being written.
func (s *diskStore) SaveSchedule() {
	if _, unflushed := s.oldestUnflushed(); unflushed || !s.IsLarge() {
		return
	}
	s.flushMu.Lock()
	defer s.flushMu.Unlock()
	if !s.isClosed() {
		s.saveSchedule()
	}
}

// saveSchedule follows a change of the file. One that is not large needs none: it is read whole when it opens.
// The caller holds flushMu.
func (s *diskStore) saveSchedule() {
	if s.expiries.schedule == nil {
		return
	}
	if !s.IsLarge() {
		s.disk.removeSchedule(s.state.file) // the file may have shrunk
		return
	}
	path := s.disk.schedulePath(s.state.file)
	_ = os.Mkdir(filepath.Dir(path), 0o700) // it mostly exists
	if err := os.WriteFile(path, s.expiries.schedule.Encode(s.state.version()), 0o600); err != nil {
		s.disk.logger.Debug("expiry schedule not saved", "partition", s.id.Partition, "err", err)
	}
}

func (d *Disk) schedulePath(file uint64) string {
	return filepath.Join(d.dir, schedulesDir, strconv.FormatUint(file, 16))
}

func (d *Disk) removeSchedule(file uint64) {
	_ = os.Remove(d.schedulePath(file)) // if this fails, the next start removes it
}

// removeStraySchedules deletes the schedules whose stores are gone.
func (r *recovery) removeStraySchedules() {
	saved, _ := os.ReadDir(filepath.Join(r.disk.dir, schedulesDir)) // there may be none
	for _, entry := range saved {
		if file, err := strconv.ParseUint(entry.Name(), 16, 64); err == nil && r.byFile[file] == nil {
			r.disk.removeSchedule(file)
		}
	}
}

package handoff

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// staged is the target's record of one session: the files that it has filled so far.
//
//	filling ─stream broke→ parked ─next stream→ filling ─verified→ ready ─commit→ the slot's files
//
// While it is filling it belongs to its receiver; parked or ready, to the staging table.
// Each stream makes a new one, so note never changes while it is in the table.
type staged struct {
	session journal.Session
	stores  map[string]storage.Store // the open ones, by service
	note    *journal.SessionNote     // nil until it is ready
	unseal  func()                   // lets bulk work continue once writers no longer wait for the commit

	mu     sync.Mutex
	keys   map[string][]byte // the highest key written, by service
	failed error             // of a write; the session cannot resume then
}

func newStaged(s journal.Session) *staged {
	return &staged{session: s, stores: make(map[string]storage.Store), keys: make(map[string][]byte), unseal: func() {}}
}

// wrote records that the records up to key are written, or that writing them failed.
func (s *staged) wrote(service string, key []byte, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err != nil:
		s.failed = err
	case string(key) > string(s.keys[service]):
		s.keys[service] = key
	}
}

// finish waits until all that was appended is durable, in stores that can be renamed.
func (s *staged) finish() error {
	for name, st := range s.stores {
		whole, err := storage.FinishFill(st)
		if err != nil {
			return err
		}
		s.stores[name] = whole
	}
	return s.sync()
}

// sync waits for pending appends. They survive a restart only after finish.
func (s *staged) sync() error {
	var errs []error
	for _, st := range s.stores {
		errs = append(errs, st.Sync())
	}
	return errors.Join(errs...)
}

// staging owns the data of incoming sessions until they are committed or aborted.
type staging struct {
	*env.Env
	slots *slot.Table
	logs  Logs

	mu       sync.Mutex
	sessions map[string]*staged // parked or ready, by session id
	streams  map[string]func()  // by session id: breaks its stream and waits for the receiver
}

func newStaging(slots *slot.Table, logs Logs) *staging {
	return &staging{Env: slots.Env, slots: slots, logs: logs, sessions: make(map[string]*staged), streams: make(map[string]func())}
}

// attach makes st the only stream of a session until detach, breaking any other.
func (sg *staging) attach(id string, st env.Stream) (detach func()) {
	done := make(chan struct{})
	sg.mu.Lock()
	defer sg.mu.Unlock()
	for evict := sg.streams[id]; evict != nil; evict = sg.streams[id] {
		sg.mu.Unlock()
		evict()
		sg.mu.Lock()
	}
	sg.streams[id] = func() { _ = st.Close(); <-done }
	return func() {
		sg.mu.Lock()
		defer sg.mu.Unlock()
		delete(sg.streams, id)
		close(done)
	}
}

func (sg *staging) put(s *staged) {
	sg.mu.Lock()
	defer sg.mu.Unlock()
	sg.sessions[s.session.ID] = s
}

func (sg *staging) get(id string) *staged {
	sg.mu.Lock()
	defer sg.mu.Unlock()
	return sg.sessions[id]
}

// ready is get for a session that is ready; nil for any other.
func (sg *staging) ready(id string) *staged {
	if s := sg.get(id); s != nil && s.note != nil {
		return s
	}
	return nil
}

func (sg *staging) all() []*staged {
	sg.mu.Lock()
	defer sg.mu.Unlock()
	return slices.Collect(maps.Values(sg.sessions))
}

// remove hands s over to the caller; false if it is no longer in the table.
func (sg *staging) remove(s *staged) bool {
	sg.mu.Lock()
	defer sg.mu.Unlock()
	if sg.sessions[s.session.ID] != s {
		return false
	}
	delete(sg.sessions, s.session.ID)
	return true
}

// Empty reports whether no session has files here.
func (sg *staging) Empty() bool { return len(sg.all()) == 0 }

// ReadyPartitions lists the partitions of the sessions that are ready.
func (sg *staging) ReadyPartitions() (all []ring.Partition) {
	for _, s := range sg.all() {
		if s.note != nil {
			all = append(all, s.session.Partition)
		}
	}
	return all
}

// ResumeFile deletes a staging file of an earlier run, unless its session was ready.
func (sg *staging) ResumeFile(name string) error {
	if _, session, _ := strings.Cut(strings.TrimSuffix(name, service.StagingSuffix), "."); sg.ready(session) != nil {
		return nil
	}
	return sg.Storage.Remove(name)
}

// park keeps what a broken stream has staged, if its session can still resume.
func (sg *staging) park(s *staged) {
	if len(s.stores) == 0 {
		return
	}
	err := s.sync()
	sg.put(s) // before the outcome is checked, so that discardEnded cannot miss it
	s.mu.Lock()
	failed := s.failed
	s.mu.Unlock()
	if _, over := sg.slots.Outcome(&s.session); err == nil && failed == nil && !over {
		return
	}
	if err := sg.discard(s); err != nil {
		sg.Log.Warn("staging file not removed", "transfer", s.session.ID, "err", err)
	}
}

// discard deletes the note and the files of s, if it is still in the table.
func (sg *staging) discard(s *staged) error {
	if !sg.remove(s) {
		return nil
	}
	s.unseal()
	var errs []error
	if s.note != nil {
		errs = append(errs, sg.Journal.DeleteSession(s.session.ID))
	}
	for _, svc := range sg.Services {
		if st := s.stores[svc.Name]; st != nil {
			errs = append(errs, st.Drop())
		} else if s.note != nil && s.note.Moves(svc.Name) { // staged before a restart
			errs = append(errs, sg.Storage.Remove(svc.StagingFile(s.session.Partition, s.session.ID)))
		}
	}
	return errors.Join(errs...)
}

// discardOthers discards the earlier sessions of the partition that current moves.
func (sg *staging) discardOthers(current *journal.Session) error {
	var errs []error
	for _, s := range sg.all() {
		if s.session.Partition == current.Partition && s.session.ID != current.ID {
			errs = append(errs, sg.discard(s))
		}
	}
	return errors.Join(errs...)
}

// discardEnded discards the sessions that ended without giving their partition to this node.
func (sg *staging) discardEnded() {
	for _, s := range sg.all() {
		committed, over := sg.slots.Outcome(&s.session)
		if !over || committed && sg.slots.Ring().Gen(s.session.Partition) <= s.session.Gen {
			continue // open, or about to be installed
		}
		if err := sg.discard(s); err != nil {
			sg.Log.Warn("ended session not discarded", "transfer", s.session.ID, "err", err)
		}
	}
}

// Close closes the staged files.
func (sg *staging) Close() error {
	var errs []error
	for _, s := range sg.all() {
		for _, st := range s.stores {
			errs = append(errs, st.Close())
		}
	}
	return errors.Join(errs...)
}

// DropStaged deletes staging files that failed to become the slot's, so that a restart does
// not put them in place of the rebuilt file.
func (sg *staging) DropStaged(svc *service.Service, p ring.Partition) error {
	notes, err := sg.Journal.Sessions()
	if err != nil {
		return err
	}
	for _, n := range notes {
		if n.State != journal.NoteReady || n.Session.Partition != p || !n.Moves(svc.Name) {
			continue
		}
		delete(n.Digests, svc.Name)
		if len(n.Digests) > 0 {
			err = sg.Journal.PutSession(n)
		} else {
			err = sg.Journal.DeleteSession(n.Session.ID)
		}
		if err == nil {
			err = sg.Storage.Remove(svc.StagingFile(p, n.Session.ID))
		}
		if err != nil {
			return fmt.Errorf("forget what came with session %s: %w", n.Session.ID, err)
		}
	}
	return nil
}

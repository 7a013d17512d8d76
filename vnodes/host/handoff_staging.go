package host

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// staged is the target's record of one session: the files that it has filled so far.
//
//	filling ─stream broke→ parked ─next stream→ filling ─verified→ ready ─commit→ the slot's files
//
// While it is filling it belongs to its receiver; parked or ready, to the staging table.
// Each stream makes a new one, so note never changes while it is in the table.
type staged struct {
	session Session
	stores  map[string]storage.Store // the open ones, by service
	note    *SessionNote             // nil until it is ready
	unseal  func()                   // lets bulk work continue once writers no longer wait for the commit

	noteUpdated bool         // the installer updated the note before the gate opened
	noteDeleted <-chan error // otherwise: yields when the note is deleted

	mu     sync.Mutex
	keys   map[string][]byte // the highest key written, by service
	failed error             // of a write; the session cannot resume then
}

func newStaged(s Session) *staged {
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
	*env
	slots *slotTable

	mu       sync.Mutex
	sessions map[string]*staged // parked or ready, by session id
	streams  map[string]func()  // by session id: breaks its stream and waits for the receiver
}

func newStaging(e *env, slots *slotTable) *staging {
	return &staging{env: e, slots: slots, sessions: make(map[string]*staged), streams: make(map[string]func())}
}

// attach makes st the only stream of a session until detach, breaking any other.
func (sg *staging) attach(id string, st Stream) (detach func()) {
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

// create makes the staging file of svc for a session.
func (sg *staging) create(svc *service, s *Session) (storage.Store, error) {
	id, name := sg.identity(svc, s.Partition, ""), stagingFile(svc, s.Partition, s.ID)
	id.Session = s.ID
	if sg.disk == nil {
		return sg.storage.Create(id, name)
	}
	return sg.disk.Fill(id, name)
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

// committed is the ready session whose commit gave p to this node, nil if there is none.
func (sg *staging) committed(r *ring.Ring, p ring.Partition) *staged {
	place := r.Place(p, sg.node)
	if place < 0 || r.Assignments[p].Replicas[place].CatchingUp {
		return nil // an added slot is backfilled, never handed over
	}
	for _, s := range sg.all() {
		if s.note == nil || s.session.Partition != p || r.Gen(p) <= s.session.Gen {
			continue
		}
		// An outcome that is no longer recorded was a commit: any other way to become a
		// readable replica would have discarded s first.
		if committed, known := sg.transfers.Outcome(s.session.ID); committed || !known {
			return s
		}
	}
	return nil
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
	if _, over := sg.slots.outcome(&s.session); err == nil && failed == nil && !over {
		return
	}
	if err := sg.discard(s); err != nil {
		sg.log.Warn("staging file not removed", "transfer", s.session.ID, "err", err)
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
		errs = append(errs, sg.journal.DeleteSession(s.session.ID))
	}
	for _, svc := range sg.services {
		if st := s.stores[svc.Name]; st != nil {
			errs = append(errs, st.Drop())
		} else if s.note != nil && s.note.moves(svc.Name) { // staged before a restart
			errs = append(errs, sg.storage.Remove(stagingFile(svc, s.session.Partition, s.session.ID)))
		}
	}
	return errors.Join(errs...)
}

// discardOthers discards the earlier sessions of the partition that current moves.
func (sg *staging) discardOthers(current *Session) error {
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
		committed, over := sg.slots.outcome(&s.session)
		if !over || committed && sg.slots.ring().Gen(s.session.Partition) <= s.session.Gen {
			continue // open, or about to be installed
		}
		if err := sg.discard(s); err != nil {
			sg.log.Warn("ended session not discarded", "transfer", s.session.ID, "err", err)
		}
	}
}

func (sg *staging) close() error {
	var errs []error
	for _, s := range sg.all() {
		for _, st := range s.stores {
			errs = append(errs, st.Close())
		}
	}
	return errors.Join(errs...)
}

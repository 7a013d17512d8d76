package journal

import (
	"encoding/json"
	"fmt"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/consensus"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Session is an open transfer: one step of the ring, under way.
type Session struct {
	ID string `json:"id"`
	ring.Step
	Gen     ring.Gen `json:"gen"`               // of the partition since the transfer began
	Service string   `json:"service,omitempty"` // set if the job concerns only one service
}

// Moves reports whether a service with n replicas has data that s moves: to new
// nodes for move and swap, into the other replicas for drop, to the new one for add.
func (s *Session) Moves(n int) bool {
	switch s.Kind {
	case ring.StepSwap:
		return s.Slot < n && n <= s.Other
	default:
		return s.Slot < n
	}
}

// Drives reports whether node carries s out: the source of data that leaves, the
// newcomer of an added slot.
func (s *Session) Drives(node ring.NodeID) bool {
	if s.Kind == ring.StepAdd {
		return s.To == node
	}
	return s.From == node
}

// Targets are the nodes that take the data: one, or for a drop all that stay.
func (s *Session) Targets(r *ring.Ring) []ring.NodeID {
	if s.Kind != ring.StepDrop {
		return []ring.NodeID{s.To}
	}
	var all []ring.NodeID
	for _, x := range r.Assignments[s.Partition].Replicas {
		if x.Node != s.From {
			all = append(all, x.Node)
		}
	}
	return all
}

// NoteState says how far a session has come on this node.
type NoteState string

// The states of a note.
const (
	NoteReady    NoteState = "ready"    // the target holds everything, verified
	NoteProposed NoteState = "proposed" // the source may have committed
)

// SessionNote is the journal's record of a session.
type SessionNote struct {
	Session Session                   `json:"session"`
	State   NoteState                 `json:"state"`
	Digests map[string]storage.Digest `json:"digests"`          // of each service that moves, as verified
	Groups  map[string]*LogState      `json:"groups,omitempty"` // of a ready session: the logs that came with it, by service
}

// Moves reports whether the session moves data of the service.
func (n *SessionNote) Moves(service string) bool {
	_, ok := n.Digests[service]
	return ok
}

// BringsEmpty reports whether some service has no records. Such a note must be deleted before
// the slot serves: activating it again after a restart would empty the slot.
func (n *SessionNote) BringsEmpty() bool {
	for _, d := range n.Digests {
		if d.Records == 0 {
			return true
		}
	}
	return false
}

// LogState is all that a slot's replicated log needs to begin, here or on the node that its slot moves to.
type LogState struct {
	consensus.State
	Calls Calls `json:"calls"`
}

// Calls is the outcomes of the latest applied entries of a log, in two generations.
type Calls struct {
	Since uint64    `json:"since"` // it has all entries of a later time
	Old   CallBatch `json:"old"`
	New   CallBatch `json:"new"`
}

// CallBatch is one generation of outcomes.
type CallBatch struct {
	Outcomes []byte          `json:"outcomes,omitempty"`
	Retries  map[uint64]bool `json:"retries,omitempty"` // the ids of those that were retries
	First    uint64          `json:"first"`             // times of entries
	Last     uint64          `json:"last"`
}

// PutSession writes n down, in place of an earlier note of its session.
func (j *Journal) PutSession(n SessionNote) error {
	b, err := json.Marshal(n)
	if err != nil {
		return fmt.Errorf("note of session %s: %w", n.Session.ID, err)
	}
	return j.Set(sessionPrefix+n.Session.ID, b)
}

// Session is the note of the session id, false if there is none.
func (j *Journal) Session(id string) (SessionNote, bool, error) {
	b, ok := j.Get(sessionPrefix + id)
	if !ok {
		return SessionNote{}, false, nil
	}
	n, err := parseNote(id, b)
	return n, err == nil, err
}

// Sessions is all notes, sorted by session id.
func (j *Journal) Sessions() ([]SessionNote, error) {
	var notes []SessionNote
	for _, id := range j.Keys(sessionPrefix) {
		n, ok, err := j.Session(id)
		if err != nil {
			return nil, err
		}
		if ok { // not deleted meanwhile
			notes = append(notes, n)
		}
	}
	return notes, nil
}

func parseNote(id string, b []byte) (SessionNote, error) {
	var n SessionNote
	if err := json.Unmarshal(b, &n); err != nil {
		return n, fmt.Errorf("note of session %s: %w: %w", id, storage.ErrCorrupt, err)
	}
	return n, nil
}

// DeleteSession forgets the session id; it is no error if there is no note of it.
func (j *Journal) DeleteSession(id string) error { return j.Set(sessionPrefix+id, nil) }

// ForgetSession is DeleteSession that does not wait.
func (j *Journal) ForgetSession(id string) <-chan error {
	return j.Apply(storage.Change{Key: sessionPrefix + id})
}

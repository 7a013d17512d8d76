package slot

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/roundtrip"
)

// A restore into a running cluster brings the records first, and the messages after them. Until it has ended, a message
// that runs would pass an earlier one that is about to come back. So a service that is being restored takes
// no messages, and from the first restored one on the node begins no batch. That also ends the batches under way, so that
// a restored message can take its place before theirs.
//
// A node knows of a restore only by its commands, and takes it to have ended restoreHold after the last one.
const restoreHold = time.Second

// restoring is the state of the restore that a node takes part in.
type restoring struct {
	until atomic.Pointer[time.Time]

	mu       sync.Mutex // held to change until, and for the rest
	services map[uint32]bool
	messages bool // it has brought some
}

// noteRestore precedes a command that restores records of a service.
func (t *Table) noteRestore(service uint32, messages bool) {
	s := &t.restoring
	s.mu.Lock()
	defer s.mu.Unlock()
	if timeUntil(&s.until) == 0 {
		s.services = make(map[uint32]bool)
		s.messages = false
	}
	s.services[service] = true
	s.messages = s.messages || messages
	s.until.Store(new(time.Now().Add(t.Wait(restoreHold, 4*roundtrip.Call))))
}

// left returns how much longer the restore is taken to last; 0 unless it matters. matters is called with mu held.
func (s *restoring) left(matters func() bool) time.Duration {
	left := timeUntil(&s.until)
	if left == 0 {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !matters() {
		return 0
	}
	return left
}

// MessagesHeld returns for how much longer a restore makes new batches of messages wait.
func (t *Table) MessagesHeld() time.Duration {
	s := &t.restoring
	return s.left(func() bool { return s.messages })
}

// beingRestored reports whether a restore keeps the vnode from taking messages.
func (v *Vnode) beingRestored() bool {
	s := &v.table.restoring
	return s.left(func() bool { return s.services[v.ID.Service] }) > 0
}

package tail

import (
	"maps"
	"slices"
	"sync"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// Register makes it possible to start tails on the table's vnodes.
func Register(slots *slot.Table) {
	slots.Register(func(*slot.Vnode) slot.Observer {
		s := new(tails)
		// After the append, not before: a tail that starts too late for a write must find it in the store.
		return slot.Observer{State: s, AfterAppend: s.note, BeforeInstall: s.noteCopy}
	})
}

// tails is the running tails of one vnode.
type tails struct {
	mu      sync.Mutex // taken before the mutex of a Tail
	running []*Tail
}

func (s *tails) note(writes []storage.Write) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.running {
		t.note(writes)
	}
}

// noteCopy notes all keys of a copy, as if they were appended.
func (s *tails) noteCopy(copied storage.Store) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.running) == 0 {
		return nil
	}
	return copied.Ascend(nil, func(key []byte, _ vnodes.Record) bool {
		for _, t := range s.running {
			t.note([]storage.Write{{Key: key}})
		}
		return true
	})
}

// Count returns the number of v's running tails.
func Count(v *slot.Vnode) int {
	s := slot.StateOf[tails](v)
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.running)
}

// Tail notes the keys that change while a transfer runs. It holds each key once,
// so it is never larger than the vnode's keys.
type Tail struct {
	of *tails

	mu   sync.Mutex
	keys map[string]struct{}
}

// Start returns a tail that notes every key that v appends from now on, until Stop.
func Start(v *slot.Vnode) *Tail {
	s := slot.StateOf[tails](v)
	t := &Tail{of: s, keys: make(map[string]struct{})}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = append(s.running, t)
	return t
}

// Stop ends the tail, which keeps the keys that it has. It may be called twice.
func (t *Tail) Stop() {
	s := t.of
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = slices.DeleteFunc(s.running, func(other *Tail) bool { return other == t })
}

func (t *Tail) note(writes []storage.Write) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range writes {
		t.keys[string(writes[i].Key)] = struct{}{}
	}
}

// Take empties the tail and returns what was in it.
func (t *Tail) Take() map[string]struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	keys := t.keys
	t.keys = make(map[string]struct{})
	return keys
}

// Give puts back keys whose records were not acknowledged.
func (t *Tail) Give(keys map[string]struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.Copy(t.keys, keys)
}

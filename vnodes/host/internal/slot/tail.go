package slot

import (
	"maps"
	"sync"

	"github.com/ringcore/ringcore/vnodes/storage"
)

// Tail notes the keys that change while a transfer runs. It holds each key once,
// so it is never larger than the vnode's keys.
type Tail struct {
	mu   sync.Mutex
	keys map[string]struct{}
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

// Follow starts a tail: it notes every key that is appended from now on.
func (v *Vnode) Follow() *Tail {
	t := &Tail{keys: make(map[string]struct{})}
	v.tailMu.Lock()
	v.tails[t] = struct{}{}
	v.tailMu.Unlock()
	return t
}

// Unfollow ends a tail.
func (v *Vnode) Unfollow(t *Tail) {
	v.tailMu.Lock()
	delete(v.tails, t)
	v.tailMu.Unlock()
}

// Followers counts the tails.
func (v *Vnode) Followers() int {
	v.tailMu.Lock()
	defer v.tailMu.Unlock()
	return len(v.tails)
}

// Package committed checks that raft never replaces a committed entry. It is told of each entry that any node applies, and
// starts no goroutine.
package committed

import (
	"fmt"
	"sync"
)

// Log is what the nodes of one raft group have applied. The zero value is ready, and safe for concurrent use.
type Log struct {
	mu    sync.Mutex
	terms map[uint64]uint64 // by index
	last  uint64            // the highest index in terms
}

// Apply notes a committed entry, and returns an error if it contradicts an earlier one. Index and term identify an entry.
//
// Nodes report only commands, so an entry may take the place of one that was never reported. It then has a later term than an
// entry after it, which cannot happen in one log.
func (l *Log) Apply(index, term uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if known, ok := l.terms[index]; ok && known != term {
		return fmt.Errorf("raft has replaced the committed entry %d of term %d by one of term %d", index, known, term)
	}
	lastTerm := l.terms[l.last]
	if index < l.last && term > lastTerm || index > l.last && term < lastTerm {
		return fmt.Errorf("raft has committed entry %d in term %d, and entry %d in term %d", l.last, lastTerm, index, term)
	}
	if l.terms == nil {
		l.terms = make(map[uint64]uint64)
	}
	l.terms[index] = term
	l.last = max(l.last, index)
	return nil
}

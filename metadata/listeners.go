package metadata

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// lagAllowed is how many log entries a listener may lack and count as caught up.
const lagAllowed = 64

// listenerWatch is what raft's leader knows of how far its listeners (raft's non-voters) have come. A member may be up and
// never catch up, as when it cannot write raft's files. Waiting for it would keep sound members from voting.
//
// It belongs to the goroutine of govern.
type listenerWatch struct {
	patience time.Duration

	// enlisted is the commit index at which each listener was first seen. It must reach that, since in a short log even a node
	// that has stored nothing lacks only a few entries.
	enlisted map[ring.NodeID]uint64
	// behindSince outlasts a member's removal from raft, which it may ask for again and again; see serveReplace.
	behindSince map[ring.NodeID]time.Time
	applied     map[ring.NodeID]uint64 // of the listeners that have answered in this round
	commit      uint64                 // the leader's commit index, before it asked
	last        uint64                 // the last index of its log at that time
}

func newListenerWatch(patience time.Duration) *listenerWatch {
	return &listenerWatch{patience: patience, enlisted: make(map[ring.NodeID]uint64), behindSince: make(map[ring.NodeID]time.Time)}
}

// forget drops all that is known, when this node does not lead.
func (w *listenerWatch) forget() {
	clear(w.enlisted)
	clear(w.behindSince)
}

// noteEnlisted records the commit index for those of listeners that are new.
func (w *listenerWatch) noteEnlisted(listeners []ring.NodeID, commit uint64) {
	for _, id := range listeners {
		if _, known := w.enlisted[id]; !known {
			w.enlisted[id] = commit
		}
	}
}

// observeListeners begins a round: it asks the listeners that stay in the cluster how much of the log they have applied.
func (s *Store) observeListeners(w *listenerWatch, voters, listeners []ring.NodeID) {
	st := s.State()
	leaves := func(id ring.NodeID) bool {
		m, known := st.Member(id)
		return !known || m.Status == StatusExiting || m.Gone()
	}
	staying := slices.DeleteFunc(slices.Clone(listeners), leaves)
	w.commit = s.raft().CommitIndex()
	w.last = s.raft().LastIndex()
	maps.DeleteFunc(w.enlisted, func(id ring.NodeID, _ uint64) bool { return !slices.Contains(staying, id) })
	maps.DeleteFunc(w.behindSince, func(id ring.NodeID, _ time.Time) bool { return leaves(id) || slices.Contains(voters, id) })
	w.noteEnlisted(staying, w.commit)
	w.applied = s.probeAll(staying)
	for _, id := range staying {
		if w.isCaughtUp(id) {
			delete(w.behindSince, id)
		} else if w.behindSince[id].IsZero() {
			w.behindSince[id] = time.Now()
		}
	}
}

// probeAll returns the index that each of nodes has applied. It leaves out those that are down, fail or have no log.
func (s *Store) probeAll(nodes []ring.NodeID) map[ring.NodeID]uint64 {
	var mu sync.Mutex // guards all
	var probes sync.WaitGroup
	all := make(map[ring.NodeID]uint64)
	for _, id := range nodes {
		if !s.cfg.Up(id) {
			continue
		}
		probes.Go(func() {
			applied, err := s.probe(id)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all[id] = applied
		})
	}
	probes.Wait()
	return all
}

// isCaughtUp reports whether a listener is fit to vote.
func (w *listenerWatch) isCaughtUp(id ring.NodeID) bool {
	applied, answered := w.applied[id]
	return answered && applied >= w.enlisted[id] && applied+lagAllowed >= w.commit
}

// lacksEntries reports whether a listener may lack any part of the log.
func (w *listenerWatch) lacksEntries(id ring.NodeID) bool {
	applied, answered := w.applied[id]
	return !answered || applied < w.last
}

// isStuck reports whether a member has failed to catch up for longer than the patience.
func (w *listenerWatch) isStuck(id ring.NodeID) bool {
	since, behind := w.behindSince[id]
	return behind && time.Since(since) > w.patience
}

package metadata

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// The metadata has forked if raft has replaced committed entries, so that two histories exist. Release 8 could cause that
// when it healed a log (see lostlog.go), and so can an old copy of a data directory. Raft does not notice. Each node keeps
// its State from the first history, and ignores what the log brings for epochs that it already has. So changes succeed and
// have no effect, until the second history overtakes the first and takes its place.
//
// Every State is committed, so each of these proves a fork:
//
//   - Raft's leader has applied its whole log, and has not reached the epoch of some member's State (takeOver).
//   - A node gets a State of its present epoch that differs from its own (publish).
//   - Two members have different States at one epoch (compare).
//
// A node that knows of a fork keeps its State, commits nothing, and tells the others. Only an operator can say which history
// counts, by a recovery. That begins a new generation, in which the fork is forgotten.

// forkFile holds a forkRecord. It outlasts the evidence, and tells a recovery that it is needed although raft has a majority.
const forkFile = "fork.json"

type forkRecord struct {
	Generation wire.Generation `json:"generation"`
	Evidence   string          `json:"evidence"`
}

// loadFork returns the fork that the folder dir notes for st's generation; nil if there is none. A file that cannot be read
// counts as none, since the other members tell the node again.
func loadFork(dir string, st *State) *forkRecord {
	text, _ := os.ReadFile(filepath.Join(dir, forkFile))
	var f forkRecord
	if json.Unmarshal(text, &f) != nil || f.Generation != st.Generation() || f.Evidence == "" {
		return nil
	}
	return &f
}

// Forked reports whether fork.json in c.Dir notes a fork in st's generation. It is for a Store that is closed, and uses no
// other field of c.
func (c Config) Forked(st *State) bool { return loadFork(c.Dir, st) != nil }

// Fork returns the evidence that the metadata has two histories; empty if none is known.
func (s *Store) Fork() string {
	if f := s.fork.Load(); f != nil {
		return f.Evidence
	}
	return ""
}

// forkError is the answer to every proposal after a fork. Its code is that for a lost majority, which has the same effects.
func (s *Store) forkError() error {
	evidence := s.Fork()
	if evidence == "" {
		return nil
	}
	return wire.Errorf(wire.Unavailable, "the ring cannot change, because the cluster's metadata has two histories: %s. "+
		"Run the ringcore recover that ringcore cluster status prints", evidence)
}

func (s *Store) noteFork(evidence string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setFork(evidence)
}

// setFork keeps the first evidence of a fork. s.mu is held.
func (s *Store) setFork(evidence string) {
	if !s.fork.CompareAndSwap(nil, &forkRecord{s.State().Generation(), evidence}) {
		return
	}
	s.log.Error("the cluster's metadata has two histories, and cannot change until it is recovered: see ringcore cluster status", "err", evidence)
	system.Wake(s.wake)
}

// saveFork writes fork.json, if there is a fork that it does not note yet.
func (s *Store) saveFork() error {
	f := s.fork.Load()
	if f == nil || loadFork(s.cfg.Dir, s.State()) != nil {
		return nil
	}
	text, _ := json.Marshal(f) // strings and a number
	return system.ReplaceFile(filepath.Join(s.cfg.Dir, forkFile), text)
}

// compare learns from another member's call whether the metadata has forked. It reports whether the caller's State differs
// from the one that this node has had at that epoch.
func (s *Store) compare(from ring.NodeID, c *watchCall) (differs bool) {
	st := s.State()
	if !st.Current(from) || !st.Current(s.self) {
		return false
	}
	if c.Fork != "" {
		s.noteFork(c.Fork)
	}
	s.mu.Lock()
	s.othersEpoch = max(s.othersEpoch, c.Digest.Epoch)
	s.mu.Unlock()
	own, known := s.stateAt(c.Digest.Epoch)
	if !known || !own.Current(from) || !own.Current(s.self) { // a former member's State lacks the users
		return false
	}
	if own.cachedDigest() == c.Digest {
		return false
	}
	s.noteFork(fmt.Sprintf("%s and %s have different versions of epoch %d", st.NameOf(from), s.cfg.Self.Name, own.Epoch))
	return true
}

// compareWith has raft's leader compare its State with this node's, and reports whether that is done. It tries only a leader
// that raft or a watch has just heard from, since the node learns nothing new while it waits for the answer.
func (s *Store) compareWith(leader ring.NodeID) bool {
	if leader == "" || leader == s.self || !s.cfg.Up(leader) || s.LeaderContact() > s.waits.heartbeat {
		return false
	}
	_, err := s.ask(leader, watchCall{Probe: true})
	return err == nil
}

// committedEpoch returns the highest epoch that this node has seen, or that another member has said it has.
func (s *Store) committedEpoch() ring.Epoch {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(s.State().Epoch, s.othersEpoch)
}

// spreadFork tells the members that are up of the fork, until the Store ends. It goes on after all know, because a member may
// be upgraded or lose its note.
func (s *Store) spreadFork() {
	for s.ctx.Err() == nil {
		for _, id := range s.State().Others(s.self) {
			if s.cfg.Up(id) {
				_, _ = s.ask(id, watchCall{Probe: true}) // the next round tries again
			}
		}
		system.Sleep(s.ctx, s.waits.rpc)
	}
}

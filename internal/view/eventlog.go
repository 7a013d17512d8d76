package view

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/metadata/ring"
)

// eventLog is the cluster's event log, or a part of it. It is immutable, and copies can be merged in
// any order. It is kept outside raft so that it also records the loss of raft's majority.
type eventLog struct {
	Epoch  ring.Epoch           `json:"epoch,omitempty"`  // of the newest State that it describes
	Events []admin.ClusterEvent `json:"events,omitempty"` // oldest first
	Facts  map[string]fact      `json:"facts,omitempty"`  // by subject
}

// fact is what the log last said of a subject, such as whether a member is up. Facts let any node
// continue the log. The empty value is the normal one, and the same as no fact.
type fact struct {
	Value string    `json:"value,omitempty"`
	Time  time.Time `json:"time"`
}

// merged returns the union of two logs, without the oldest events if they are too many.
func (l eventLog) merged(other eventLog) eventLog {
	events := slices.Concat(l.Events, other.Events)
	slices.SortFunc(events, func(a, b admin.ClusterEvent) int {
		return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.ID, b.ID), cmp.Compare(a.By, b.By))
	})
	sum := eventLog{Epoch: max(l.Epoch, other.Epoch), Facts: make(map[string]fact)}
	seen := make(map[string]bool)
	for _, e := range events {
		if !seen[e.ID] {
			seen[e.ID], sum.Events = true, append(sum.Events, e)
		}
	}
	sum.Events = lastOf(sum.Events, admin.EventsKept)
	maps.Copy(sum.Facts, l.Facts)
	for subject, f := range other.Facts {
		if own := sum.Facts[subject]; cmp.Or(f.Time.Compare(own.Time), cmp.Compare(f.Value, own.Value)) > 0 {
			sum.Facts[subject] = f
		}
	}
	if len(sum.Events) == admin.EventsKept {
		maps.DeleteFunc(sum.Facts, func(_ string, f fact) bool { return f.Value == "" && f.Time.Before(sum.Events[0].Time) })
	}
	return sum
}

// additions returns what node by adds to l for these findings. Two nodes that record the same change
// give it the same id.
func (l eventLog) additions(findings []finding, epoch ring.Epoch, by string, now time.Time) eventLog {
	added := eventLog{Epoch: epoch, Facts: make(map[string]fact)}
	for _, f := range findings {
		now = now.Add(time.Microsecond).UTC() // keeps their order
		previous, at := l.Facts[f.subject], now
		if !at.After(previous.Time) {
			at = previous.Time.Add(time.Microsecond)
		}
		added.Facts[f.subject] = fact{f.value, at}
		if e := f.event; e.Message != "" {
			e.ID, e.Time, e.By = digestOf([]any{f.subject, f.value, previous}), now, by
			added.Events = append(added.Events, e)
		}
	}
	return added
}

func digestOf(v any) string {
	h := sha256.New()
	_ = json.NewEncoder(h).Encode(v) // plain data, to memory
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// eventStore is this node's copy of the event log.
type eventStore struct {
	path  string
	saved string // the digest of the file's log; used by open and save only

	mu     sync.Mutex
	log    eventLog
	digest string
}

// open loads the file. A missing or damaged one is restored from the other members.
func (s *eventStore) open(dir string) {
	s.path = filepath.Join(dir, "events.json")
	var log eventLog
	if data, err := os.ReadFile(s.path); err == nil && json.Unmarshal(data, &log) == nil {
		s.merge(&log)
		_, s.saved = s.current()
	}
}

func (s *eventStore) current() (log eventLog, digest string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log, s.digest
}

func (s *eventStore) merge(other *eventLog) {
	if other == nil || len(other.Facts) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log = s.log.merged(*other)
	s.digest = digestOf(s.log)
}

// save writes the log if it has changed.
func (s *eventStore) save() error {
	log, digest := s.current()
	if digest == s.saved {
		return nil
	}
	err := replaceJSON(s.path, log)
	if err == nil {
		s.saved = digest
	}
	return err
}

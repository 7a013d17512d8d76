package view

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// The recorder counts ticks, not time, so that a pause of its own process is not taken for an outage.
const (
	eventTick    = 500 * time.Millisecond
	downTicks    = 4   // a member is unreachable for this long before that is recorded
	standInTicks = 10  // a node waits this long for an election before it records in the leader's place
	pullTicks    = 60  // between comparisons with a random member
	repeatTicks  = 120 // before a node repeats an observation that another has overwritten
)

// recorder writes the event log while this node is the leader. If there is no leader that keeps the
// log, the live member with the lowest id stands in. One goroutine owns it.
type recorder struct {
	v       *View
	c       *Cluster
	tick    int
	standIn int                 // ticks for which this node has been the one to stand in
	away    map[ring.NodeID]int // ticks for which each member has been unreachable
	said    map[string]recorded // by subject; keeps two recorders that disagree from flooding the log
}

type recorded struct {
	value string
	tick  int
}

// openEvents loads the event log and records this node's start, which the others may not notice.
func (c *Cluster) openEvents(dir string) {
	c.events.open(dir)
	log, _ := c.events.current()
	s := survey{facts: log.Facts}
	self := &c.Self
	if !log.begun() && len(c.others()) == 0 { // a new cluster may change before the first tick
		s.found = findChanges(log, c.Meta.State(), nil, self.ID)
	}
	s.noteChange("start/"+string(self.ID), fmt.Sprint(self.Incarnation), info("restart", self.Name, "%s restarted", self.Name))
	added := log.additions(s.found, log.Epoch, self.Name, c.Clocks.Now())
	c.events.merge(&added)
	_ = c.events.save() // keepEvents retries, and reports a failure
}

// keepEvents records, fetches and saves events until ctx ends.
func (v *View) keepEvents(ctx context.Context, c *Cluster) {
	r := recorder{v: v, c: c, said: make(map[string]recorded)}
	for running := true; running; r.tick++ {
		running = system.Sleep(ctx, eventTick)
		if running {
			r.c = c.Newest()
			r.step(ctx)
		}
		if err := c.events.save(); err != nil {
			c.Log.Debug("event log not saved", "err", err)
		}
	}
}

// logKeepers returns the other live members that keep the event log, sorted by id.
func (c *Cluster) logKeepers() []metadata.Member {
	return slices.DeleteFunc(slices.Clone(c.Meta.State().Members), func(m metadata.Member) bool {
		return m.ID == c.Self.ID || m.Gone() || !c.Live.Up(m.ID) || m.Can(ObserveCapability) < 1
	})
}

func (r *recorder) step(ctx context.Context) {
	c := r.c
	keepers := r.c.logKeepers()
	if r.tick%pullTicks == downTicks && len(keepers) > 0 { // the first time soon after the start
		r.v.pullEvents(ctx, c, keepers[system.Below(len(keepers)):][:1])
	}
	if self, _ := c.Meta.State().Member(c.Self.ID); self.Gone() || self.Status == metadata.StatusExiting || self.Can(ObserveCapability) < 1 {
		return
	}
	r.countAway()
	leader, _ := c.Meta.Leader()
	if !c.Live.Up(leader) {
		leader = ""
	}
	r.standIn++
	if leader == c.Self.ID || slices.ContainsFunc(keepers, func(m metadata.Member) bool { return m.ID == leader || m.ID < c.Self.ID }) {
		r.standIn = 0
	}
	if leader == c.Self.ID || r.standIn > standInTicks {
		r.record(ctx, leader)
	} else {
		clear(r.said)
	}
}

func (r *recorder) countAway() {
	away := make(map[ring.NodeID]int)
	for _, m := range r.c.Meta.State().Members {
		switch {
		case m.Gone() || m.Status == metadata.StatusExiting:
		case r.c.Live.Up(m.ID):
			away[m.ID] = 0
		default:
			away[m.ID] = r.away[m.ID] + 1
		}
	}
	r.away = away
}

// record adds what has changed to the log, here and on the other members.
func (r *recorder) record(ctx context.Context, leader ring.NodeID) {
	maps.DeleteFunc(r.said, func(_ string, x recorded) bool { return r.tick-x.tick > repeatTicks })
	if len(r.additions(leader).Facts) == 0 {
		return
	}
	keepers := r.c.logKeepers()
	r.v.pullEvents(ctx, r.c, keepers) // an earlier recorder may have logged it
	if ctx.Err() != nil {
		return
	}
	added := r.additions(leader)
	for subject, f := range added.Facts {
		r.said[subject] = recorded{f.Value, r.tick}
	}
	r.c.events.merge(&added)
	AskMembers[struct{}](ctx, r.v.Report, r.c, keepers, Question{What: "record", Events: &added}) // those that miss it pull it later
}

func (r *recorder) additions(leader ring.NodeID) eventLog {
	up := make(map[ring.NodeID]bool)
	for id, ticks := range r.away {
		if ticks == 0 || ticks > downTicks {
			up[id] = ticks == 0
		}
	}
	log, _ := r.c.events.current()
	st := r.c.Meta.State()
	observations := slices.DeleteFunc(findChanges(log, st, up, leader), func(f observation) bool {
		x, ok := r.said[f.subject]
		return ok && x.value == f.value
	})
	return log.additions(observations, st.Epoch, r.c.Self.Name, r.c.Clocks.Now())
}

// pullEvents merges the logs of some members into this node's. Only those that differ are sent.
func (v *View) pullEvents(ctx context.Context, c *Cluster, from []metadata.Member) {
	_, digest := c.events.current()
	logs, _ := AskMembers[eventLog](ctx, v.Report, c, from, Question{What: "events", Digest: digest})
	for _, log := range logs {
		c.events.merge(&log)
	}
}

// EventLog returns the events that any live member has, newest first.
func (v *View) EventLog(ctx context.Context) (admin.EventLogView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return admin.EventLogView{}, err
	}
	v.pullEvents(ctx, c, c.logKeepers())
	log, _ := c.events.current()
	view := admin.EventLogView{Events: slices.Clone(log.Events), Change: c.transfers(ctx).Change}
	slices.Reverse(view.Events)
	return view, nil
}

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
			seen[e.ID] = true
			sum.Events = append(sum.Events, e)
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

// additions returns what node by adds to l for these observations. Two nodes that record the same change
// give it the same id.
func (l eventLog) additions(observations []observation, epoch ring.Epoch, by string, now time.Time) eventLog {
	added := eventLog{Epoch: epoch, Facts: make(map[string]fact)}
	for _, f := range observations {
		now = now.Add(time.Microsecond).UTC() // keeps their order
		previous := l.Facts[f.subject]
		at := now
		if !at.After(previous.Time) {
			at = previous.Time.Add(time.Microsecond)
		}
		added.Facts[f.subject] = fact{f.value, at}
		if e := f.event; e.Message != "" {
			e.ID = digestOf([]any{f.subject, f.value, previous})
			e.Time = now
			e.By = by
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

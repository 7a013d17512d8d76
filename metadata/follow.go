package metadata

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/internal/raftfiles"
	"github.com/ringcore/ringcore/metadata/ring"
)

// watchCall is the JSON body of OpWatch; an empty body stands for its zero value.
type watchCall struct {
	Probe bool `json:"probe,omitempty"` // answer at once and without a State
	Delta bool `json:"delta,omitempty"` // prefer a delta to a whole State; also for OpRing

	Abandon ring.Epoch `json:"abandon,omitempty"` // a ballot to give up, if the node still may

	// Replace asks the leader to replace the caller's lost log. Release 8 sends the field "remove" instead, and then
	// starts with an empty log. That field is ignored, so such a node stays lost.
	Replace bool `json:"replace,omitempty"`

	Digest digest `json:"digest,omitzero"` // of the caller's State; also for OpRing
	Fork   string `json:"fork,omitempty"`  // the caller knows of a fork: the evidence
}

// watchReply is the JSON reply of OpWatch. From its durations the caller computes the time of
// the last leader contact, without comparing clocks.
type watchReply struct {
	State   json.RawMessage `json:"state,omitempty"` // or a delta; only if newer than the caller's
	Leader  ring.NodeID     `json:"leader,omitempty"`
	HeldMS  int64           `json:"held_ms"`    // from the request's arrival to the answer
	Contact int64           `json:"contact_ms"` // milliseconds since the last leader contact, at the time of the reply
	Applied uint64          `json:"applied"`    // raft's log index that the answering node has applied

	Abandoned bool `json:"abandoned,omitempty"` // the ballot that the call names
	LostLog   bool `json:"lost_log,omitempty"`  // the answering node takes no part in raft

	Replacement *raftfiles.Replacement `json:"replacement,omitempty"` // that the call asks for
	Fork        string                 `json:"fork,omitempty"`        // the answering node knows of a fork: the evidence
}

// follow keeps State current by watching another member whenever raft does not deliver it. It
// ends with the Store, or when the metadata has forked.
func (s *Store) follow() {
	var compared ring.NodeID // the last leader that has compared its State with this node's
	for fails := 0; s.ctx.Err() == nil; {
		if s.Fork() != "" {
			s.spreadFork()
			return
		}
		if leader, _ := s.Leader(); leader != compared && s.compareWith(leader) {
			compared = leader
		}
		if s.raftDelivers() {
			system.Sleep(s.ctx, system.UntilTick(s.waits.tick))
			fails = 0
			continue
		}
		others := s.others()
		if len(others) == 0 {
			system.Sleep(s.ctx, system.UntilTick(s.waits.tick))
			continue
		}
		if err := s.watch(others[fails%len(others)]); err == nil {
			fails = 0
			continue
		}
		system.Sleep(s.ctx, backoff.Delay(fails))
		fails++
	}
}

// raftDelivers reports whether raft brings this node what is committed: it leads,
// or has lately heard from the leader.
func (s *Store) raftDelivers() bool {
	r := s.raft()
	return r.leads() || !r.disk.isOver() && s.home.contacts.leader() < 2*s.waits.heartbeat
}

// others are the members to ask, best first: those that are up before the rest, voters before
// the rest, rotated differently on every node.
func (s *Store) others() []ring.NodeID {
	st := s.State()
	ids := st.Others(s.self)
	rank := make(map[ring.NodeID]int)
	for _, id := range ids {
		if !s.cfg.Up(id) {
			rank[id] += 2
		}
		if m, _ := st.Member(id); !m.Voter {
			rank[id]++
		}
	}
	if own, ok := st.find(s.self); ok && len(ids) > 0 {
		ids = slices.Concat(ids[own%len(ids):], ids[:own%len(ids)])
	}
	slices.SortStableFunc(ids, func(a, b ring.NodeID) int { return cmp.Compare(rank[a], rank[b]) })
	return ids
}

// watch asks one member for something newer and learns what it answers.
func (s *Store) watch(from ring.NodeID) error {
	asked := time.Now()
	r, err := s.ask(from, watchCall{Delta: !s.whole.Load()})
	if err != nil {
		return err
	}
	if r.Contact >= 0 && r.HeldMS >= 0 {
		// The answer left no earlier than asked + held.
		s.hear(r.Leader, asked.Add(time.Duration(r.HeldMS-r.Contact)*time.Millisecond))
	}
	if len(r.State) == 0 {
		return nil
	}
	return s.learn(r.State)
}

// ask sends c to a member. Both nodes then know of a fork if one did, or if their States prove one.
func (s *Store) ask(id ring.NodeID, c watchCall) (r watchReply, err error) {
	c.Digest = s.digest()
	c.Fork = s.Fork()
	if err := s.call(s.ctx, id, wire.OpWatch, c, &r); err != nil {
		return r, err
	}
	if r.Fork != "" {
		s.noteFork(r.Fork)
	}
	return r, nil
}

// learn applies a reply. If that fails, the next request asks for a whole State.
func (s *Store) learn(b []byte) error {
	err := s.learnChanges(b)
	s.whole.Store(err != nil)
	return err
}

// probe asks a member which raft log index it has applied.
func (s *Store) probe(id ring.NodeID) (uint64, error) {
	r, err := s.ask(id, watchCall{Probe: true})
	if r.LostLog {
		return 0, raftfiles.ErrLost
	}
	return r.Applied, err
}

// hear records that leader was known to lead at t.
func (s *Store) hear(leader ring.NodeID, t time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watchedLeader = leader
	if t.After(s.heard) {
		s.heard = t
	}
}

// serveWatch answers OpWatch: when State is newer than the caller's, or after the
// profile's hold, or at once for a probe.
func (s *Store) serveWatch(ctx context.Context, from ring.NodeID, epoch ring.Epoch, body []byte) ([]byte, error) {
	var c watchCall
	if len(body) > 0 {
		if err := json.Unmarshal(body, &c); err != nil {
			return nil, wire.Errorf(wire.BadRequest, "watch: %v", err)
		}
	}
	arrived := time.Now()
	differs := s.compare(from, &c)
	var r watchReply
	if c.Abandon != 0 {
		r.Abandoned = s.serveAbandon(ctx, from, c.Abandon)
	}
	if c.Replace {
		r.Replacement = s.serveReplace(ctx, from)
	}
	if !c.Probe && !differs {
		hold, cancel := context.WithTimeout(ctx, s.waits.hold)
		defer cancel()
		if err := s.WaitEpoch(hold, epoch+1); err == nil {
			b, err := s.stateFor(from, epoch, c.Delta)
			if err != nil {
				return nil, wire.Errorf(wire.Internal, "encode state: %v", err)
			}
			r.State = b
		}
	}
	r.Leader, _ = s.Leader()
	r.HeldMS = time.Since(arrived).Milliseconds() // rounded down, and Contact up, so contact never looks too recent
	r.Contact = contactMS(s.LeaderContact())
	r.Applied = s.raft().AppliedIndex()
	r.LostLog = s.home.files.Load() == nil
	r.Fork = s.Fork()
	return json.Marshal(r)
}

// contactMS rounds an age up to milliseconds; -1 if there never was contact.
func contactMS(d time.Duration) int64 {
	if d == math.MaxInt64 {
		return -1
	}
	return int64((d + time.Millisecond - 1) / time.Millisecond)
}

// hearsayLimit is how long a leader counts as known after the last contact that a watch has reported. Without it, nodes that
// watch each other would name a leader for ever.
const hearsayLimit = 10 * time.Second

// Leader is the node that leads raft, as far as is known here.
func (s *Store) Leader() (ring.NodeID, bool) {
	if id, ok := s.raft().leader(); ok {
		return id, true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if age(s.heard) >= hearsayLimit {
		return "", false
	}
	return s.watchedLeader, s.watchedLeader != ""
}

// LeaderContact is how long ago this node surely heard from the leader, by raft or
// through another node's answer; math.MaxInt64 if never. A leader heard from itself when
// a majority had last answered it.
func (s *Store) LeaderContact() time.Duration {
	contact := s.home.contacts.leader()
	if r := s.raft(); r.leads() {
		contact = r.contact()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return min(contact, age(s.heard))
}

// Fetch brings State to at least that epoch: from the given member if it is not
// empty, else, or if that one cannot, from any. Concurrent calls share the work. The
// error is Behind if nobody has that epoch.
func (s *Store) Fetch(ctx context.Context, epoch ring.Epoch, from ring.NodeID) error {
	if s.State().Epoch >= epoch {
		return nil
	}
	select {
	case s.fetching <- struct{}{}:
		defer func() { <-s.fetching }()
	case <-ctx.Done():
		return wire.Errorf(wire.Behind, "fetch epoch %d: %v", epoch, context.Cause(ctx))
	case <-s.ctx.Done():
		return errClosed()
	}
	ask := s.others()
	if from != "" && from != s.self {
		ask = slices.Insert(ask, 0, from)
	}
	var last error
	for _, id := range ask {
		if s.State().Epoch >= epoch || ctx.Err() != nil {
			break
		}
		if err := s.fetchFrom(ctx, id, !s.whole.Load()); err != nil {
			last = err
		}
	}
	have := s.State().Epoch
	if have >= epoch {
		return nil
	}
	return &wire.Error{Code: wire.Behind, Epoch: uint64(have), Message: behind(epoch, have, last)}
}

// fetchFrom learns what one member has, if it is newer.
func (s *Store) fetchFrom(ctx context.Context, id ring.NodeID, delta bool) error {
	ctx, cancel := context.WithTimeout(ctx, s.waits.rpc)
	defer cancel()
	body, err := json.Marshal(watchCall{Delta: delta, Digest: s.digest()})
	if err != nil {
		return err
	}
	b, err := s.cfg.Caller.Call(ctx, id, wire.OpRing, uint64(s.State().Epoch), body)
	if err != nil || len(b) == 0 {
		return err
	}
	if err = s.learn(b); err != nil && delta { // another update may have overtaken the delta
		return s.fetchFrom(ctx, id, false)
	}
	return err
}

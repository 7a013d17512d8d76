package metadata

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"sync"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// historyKept is how many States a Store keeps as bases for deltas. They share unchanged parts.
const historyKept = 64

// delta is what has changed between two States. Most of a State is one entry for each
// member, slot or ended transfer, and each change goes to each member: whole States
// would make the bytes of a change grow with the square of the members.
type delta struct {
	Base    ring.Epoch   `json:"base"` // the State that it changes
	Rest    *State       `json:"rest"` // without members, ring and ended transfers, and without what Same names
	Members []Member     `json:"members,omitempty"`
	Slots   []slotDelta  `json:"slots,omitempty"`
	Policy  *ring.Policy `json:"policy,omitempty"`
	Ended   []Ended      `json:"ended,omitempty"` // appended to those of the base
	Same    []string     `json:"same,omitempty"`  // other fields that are as in the base
	Sum     uint32       `json:"sum"`             // CRC-32C of the whole State's encoding
}

// slotDelta is a partition's list that has changed.
type slotDelta struct {
	Partition ring.Partition `json:"p"`
	ring.Assignment
}

// The fields that Same may name.
const (
	sameTarget  = "target"
	sameFloors  = "floors"
	sameBuckets = "buckets"
	sameUsers   = "users"
	sameKeys    = "keys"
)

// deltaTo returns the delta from s to to's State; false if the whole State must be sent.
func (s *State) deltaTo(to *encodedState) (*delta, bool) {
	next := to.state
	if s.Ring.Q() != next.Ring.Q() || s.Ring.N != next.Ring.N {
		return nil, false
	}
	whole, err := to.member()
	if err != nil {
		return nil, false
	}
	rest := *next
	rest.Ring = nil
	rest.Members = nil
	rest.Ended = nil
	rest.Recent = nil
	d := &delta{Base: s.Epoch, Rest: &rest, Sum: crc32.Checksum(whole, castagnoli)}
	for _, m := range next.Members {
		if old, ok := s.Member(m.ID); !ok || !reflect.DeepEqual(old, m) {
			d.Members = append(d.Members, m)
		}
	}
	for p, a := range next.Ring.Assignments {
		if old := s.Ring.Assignments[p]; old.Gen != a.Gen || !slices.Equal(old.Replicas, a.Replicas) {
			d.Slots = append(d.Slots, slotDelta{ring.Partition(p), a})
		}
	}
	if !s.Ring.Policy.Equal(&next.Ring.Policy) {
		d.Policy = &next.Ring.Policy
	}
	for _, e := range next.Ended {
		if e.Epoch > s.Epoch {
			d.Ended = append(d.Ended, e)
		}
	}
	if reflect.DeepEqual(s.Target, next.Target) {
		rest.Target = nil
		d.Same = append(d.Same, sameTarget)
	}
	if reflect.DeepEqual(s.Floors, next.Floors) {
		rest.Floors = nil
		d.Same = append(d.Same, sameFloors)
	}
	if reflect.DeepEqual(s.Buckets, next.Buckets) {
		rest.Buckets = nil
		d.Same = append(d.Same, sameBuckets)
	}
	if next.Users != nil && reflect.DeepEqual(s.Users, next.Users) {
		rest.Users = nil
		d.Same = append(d.Same, sameUsers)
	}
	if next.Keys.Nodes != nil && reflect.DeepEqual(s.Keys, next.Keys) {
		rest.Keys = Keys{}
		d.Same = append(d.Same, sameKeys)
	}
	return d, true
}

// with applies d to s. The checksum detects a result that differs from the sender's, as when a
// newer version has fields that this one does not know.
func (s *State) with(d *delta) (*encodedState, error) {
	if d.Base != s.Epoch || d.Rest == nil {
		return nil, fmt.Errorf("changes since epoch %d, have %d", d.Base, s.Epoch)
	}
	next := *d.Rest
	next.Members = s.Members
	for _, m := range d.Members {
		next.setMember(m)
	}
	r := s.Ring.WithEpoch(next.Epoch)
	r.Assignments = slices.Clone(r.Assignments)
	for _, x := range d.Slots {
		if int(x.Partition) >= r.Q() {
			return nil, fmt.Errorf("a change of partition %d of %d", x.Partition, r.Q())
		}
		r.Assignments[x.Partition] = x.Assignment
	}
	if d.Policy != nil {
		r.Policy = *d.Policy
	}
	next.Ring = r
	next.Ended = s.Ended
	if len(d.Ended) > 0 {
		next.Ended = slices.Concat(s.Ended, d.Ended)
		next.Ended = next.Ended[max(0, len(next.Ended)-endedKept(r.Q())):]
	}
	for _, same := range d.Same {
		switch same {
		case sameTarget:
			next.Target = s.Target
		case sameFloors:
			next.Floors = s.Floors
		case sameBuckets:
			next.Buckets = s.Buckets
		case sameKeys:
			next.Keys = s.Keys
		case sameUsers:
			next.Users = s.Users
		}
	}
	e := encodingsOf(&next)
	whole, err := e.member()
	if err != nil {
		return nil, err
	}
	if sum := crc32.Checksum(whole, castagnoli); sum != d.Sum {
		return nil, fmt.Errorf("the state of epoch %d has sum %08x, want %08x", next.Epoch, sum, d.Sum)
	}
	return e, next.check()
}

// changesSince is what brings a member at epoch to the newest State, in JSON: a delta if
// it wants one and the Store remembers that epoch, else the whole State. Many watchers
// share one encoding.
func (s *Store) changesSince(epoch ring.Epoch, wanted bool) ([]byte, error) {
	e := s.encodings()
	st := e.state
	s.mu.Lock()
	i := slices.IndexFunc(s.history, func(old digested) bool { return old.Epoch == epoch })
	var old *State
	if wanted && i >= 0 {
		old = s.history[i].State
	}
	cached := s.deltas[epoch]
	s.mu.Unlock()
	if old == nil {
		return e.member()
	}
	if cached.to == st {
		return cached.body, nil
	}
	d, ok := old.deltaTo(e)
	if !ok {
		return e.member()
	}
	body, err := json.Marshal(d)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.State() == st { // do not cache a delta that publish has made stale
		s.deltas[epoch] = encodedDelta{st, body}
	}
	return body, nil
}

// encodedDelta leads to State to.
type encodedDelta struct {
	to   *State
	body []byte
}

// remember keeps st for deltas and comparisons; mu is held.
func (s *Store) remember(st *State) {
	s.history = appendBounded(s.history, digested{st, sync.OnceValue(st.digest)}, historyKept)
	s.deltas = make(map[ring.Epoch]encodedDelta)
}

// learnChanges applies the output of changesSince. After an error, ask for a whole State.
func (s *Store) learnChanges(b []byte) error {
	if !bytes.HasPrefix(b, []byte(`{"base":`)) {
		return s.Learn(b)
	}
	var d delta
	if err := json.Unmarshal(b, &d); err != nil {
		return wire.Errorf(wire.BadRequest, "learn: %v", err)
	}
	have := s.State()
	if d.Rest != nil && d.Rest.Epoch <= have.Epoch {
		return nil
	}
	next, err := have.with(&d)
	if err != nil {
		return wire.Errorf(wire.BadRequest, "learn: %v", err)
	}
	s.cache.Store(next)
	s.publish(next.state)
	return nil
}

package metadata

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"

	"github.com/ringcore/ringcore/metadata/ring"
)

// digest lets two nodes compare their States of one epoch.
//
// It must be the same in all releases, although an older one drops the fields that it does not know when it stores a State.
// So it is no checksum of the encoding. It covers a fixed choice of fields, which every release keeps or refuses to run without.
type digest struct {
	Epoch     ring.Epoch `json:"epoch"`
	Placement uint32     `json:"placement"` // which nodes hold each partition
	Rest      uint32     `json:"rest"`      // members, gens, open transfers, buckets and users
}

// digest returns that of s.
func (s *State) digest() digest {
	var placement, rest []byte
	for _, a := range s.Ring.Assignments {
		for _, x := range a.Replicas {
			placement = append(append(placement, x.Node...), ',')
		}
		placement = append(placement, '\n')
		rest = strconv.AppendUint(append(rest, ' '), uint64(a.Gen), 10)
	}
	rest = fmt.Appendln(rest, uint64(s.Roster), len(s.Plan))
	for i := range s.Members {
		m := &s.Members[i]
		rest = fmt.Appendln(rest, string(m.ID), string(m.Status), m.Voter, m.Incarnation)
	}
	for i := range s.Transfers {
		rest = fmt.Appendln(rest, s.Transfers[i].ID)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Buckets)) {
		b := s.Buckets[name]
		rest = fmt.Appendf(rest, "%q %d %d %d %d %d %t %d\n", name, b.R, b.W, b.PR, b.PW, b.Sloppy, b.Siblings, b.Exact)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Users)) {
		rest = fmt.Appendln(rest, name, s.Users[name].Removed)
	}
	return digest{Epoch: s.Epoch, Placement: crc32.Checksum(placement, castagnoli), Rest: crc32.Checksum(rest, castagnoli)}
}

// Placement returns a checksum of which nodes hold each partition. It is the same in all releases that have it.
func (s *State) Placement() uint32 { return s.digest().Placement }

// digested is a State with its digest, which is computed when it is first needed.
type digested struct {
	*State
	cachedDigest func() digest
}

// digest returns that of the newest State.
func (s *Store) digest() digest {
	s.mu.Lock()
	newest := s.history[len(s.history)-1]
	s.mu.Unlock()
	return newest.cachedDigest()
}

// stateAt returns the State that this node has lately had at an epoch.
func (s *Store) stateAt(epoch ring.Epoch) (_ digested, known bool) {
	s.mu.Lock()
	history := s.history
	s.mu.Unlock()
	i := slices.IndexFunc(history, func(old digested) bool { return old.Epoch == epoch })
	if i < 0 {
		return digested{}, false
	}
	return history[i], true
}

package service

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

// VnodeID names a vnode on this node. fallback is empty for a slot's own vnode; otherwise it
// is the owner that the vnode stands in for.
type VnodeID struct {
	Service   uint32
	Partition ring.Partition
	Fallback  ring.NodeID
}

// Slot names this node's own vnode of p.
func (s *Service) Slot(p ring.Partition) VnodeID { return VnodeID{Service: s.ID, Partition: p} }

// Replicas is how many places of a partition's list the service uses.
func (s *Service) Replicas(r *ring.Ring) int {
	if s.Dormant(r) {
		return 0
	}
	return cmp.Or(s.Count(r).N, r.N)
}

// Dormant reports whether the service is built in, and has no slots in r.
func (s *Service) Dormant(r *ring.Ring) bool {
	if !s.BuiltIn {
		return false
	}
	_, listed := r.Policy.Services[s.Name]
	return !listed
}

// Count is the service's replica count in the metadata, or else that of its first registration here.
func (s *Service) Count(r *ring.Ring) ring.Count {
	if c, ok := r.Policy.Services[s.Name]; ok {
		return c
	}
	return ring.Count{N: s.N}
}

// Staying is how many slots remain when the replica count has been lowered.
func (s *Service) Staying(r *ring.Ring) int {
	if s.Dormant(r) {
		return 0
	}
	return cmp.Or(s.Count(r).Wanted(), r.N)
}

// PlacedOn reports whether ring r gives node a slot of p.
func (s *Service) PlacedOn(r *ring.Ring, p ring.Partition, node ring.NodeID) bool {
	place := r.Place(p, node)
	return place >= 0 && place < s.Replicas(r)
}

// ReadsOneSlot reports whether the service has one replica, or is gaining its second. A fallback may then
// hold the only copy of a write.
func (s *Service) ReadsOneSlot(r *ring.Ring) bool {
	count := s.Count(r)
	if count.Old == 1 {
		return true
	}
	return cmp.Or(count.N, r.N) == 1 && !s.Dormant(r)
}

// Established leaves out the replicas that are still being added.
func Established(replicas []ring.Replica) []ring.Replica {
	return slices.DeleteFunc(slices.Clone(replicas), func(x ring.Replica) bool { return x.CatchingUp })
}

// Members are the replicas of p that the service uses in ring r.
func (s *Service) Members(r *ring.Ring, p ring.Partition) []ring.Replica {
	return r.Replicas(p, s.Replicas(r))
}

// Voters are the members that are not being added.
func (s *Service) Voters(r *ring.Ring, p ring.Partition) []ring.Replica {
	return Established(s.Members(r, p))
}

// StagingSuffix ends the name of a file that a handoff fills.
const StagingSuffix = ".staging"

// File is the name of a slot's file, relative to the directory of the vnodes.
func (s *Service) File(p ring.Partition) string { return fmt.Sprintf("%s/p%04d.bolt", s.Name, p) }

// StagingFile is the name of the file that a session fills for p.
func (s *Service) StagingFile(p ring.Partition, session string) string {
	return fmt.Sprintf("%s/p%04d.%s%s", s.Name, p, session, StagingSuffix)
}

// HintFile is the name of the file with the hints for owner's slot of p.
func (s *Service) HintFile(p ring.Partition, owner ring.NodeID) string {
	return fmt.Sprintf("%s/hints/p%04d.%s.bolt", s.Name, p, owner)
}

// Address returns the bucket and key of the commands that own a record: what a vnodes.Placer says, or else the record's key.
func (s *Service) Address(record []byte) (bucket string, key []byte, err error) {
	defer s.placing(record, &err)
	if placer, ok := s.Proto.(vnodes.Placer); ok {
		bucket, record = placer.Place(record)
	}
	return bucket, record, nil
}

// Split is Address for a resize, in which a vnodes.Splitter may give a record to all children or to none.
func (s *Service) Split(record []byte, r vnodes.Record) (bucket string, key []byte, share vnodes.Share, err error) {
	defer s.placing(record, &err)
	if splitter, ok := s.Proto.(vnodes.Splitter); ok {
		bucket, key, share = splitter.Split(record, Shown(r))
		return bucket, key, share, nil
	}
	bucket, key, err = s.Address(record)
	return bucket, key, vnodes.ToAddressed, err
}

// placing is deferred, and turns a panic into an error.
func (s *Service) placing(record []byte, err *error) {
	if why := recover(); why != nil {
		*err = fmt.Errorf("service %s cannot place its record %.80q: %w: %v", s.Name, record, ErrPanicked, why)
	}
}

package service

import (
	"sync/atomic"

	"github.com/ringcore/ringcore/internal/services/optional"
	"github.com/ringcore/ringcore/internal/services/statebucket"
	"github.com/ringcore/ringcore/vnodes"
)

// Buckets is what a node knows of the buckets in which a service keeps its state.
type Buckets struct {
	statebucket.Usage
	Declared string      // the bucket of all commands that are not internal; else empty
	Sampled  atomic.Bool // the node's slots have been searched for a state
}

// bucketsOf returns nil for a leaderless vnode that is not typed. Its own Merge may read all parts of a stamp, so its
// records get no marks.
func bucketsOf(s *Service) *Buckets {
	methods, typed := s.Proto.(optional.Typed)
	switch {
	case typed:
		return &Buckets{Declared: declaredBucket(methods.Endpoints())}
	case s.Plain:
		return new(Buckets)
	}
	return nil
}

func declaredBucket(endpoints []vnodes.Endpoint) (bucket string) {
	first := true
	for _, e := range endpoints {
		switch {
		case e.Kind != vnodes.CommandEndpoint || e.Internal:
		case first:
			first = false
			bucket = e.Call.Bucket
		case e.Call.Bucket != bucket:
			return ""
		}
	}
	return bucket
}

// PlacedByBucket reports whether statebucket.Position places the service's own records.
func (s *Service) PlacedByBucket() bool { return s.Buckets != nil && !s.Places }

// Shown returns a stored record as the service's hooks get it: with the stamp that a Tx shows.
func Shown(r vnodes.Record) vnodes.Record {
	r.Stamp = statebucket.Shown(r.Stamp)
	return r
}

// stored undoes Shown, for what a hook has made of the given records. The mark is copied and not computed, since a hook
// that has changed the stamp's time would otherwise give the record to a bucket that does not exist.
func stored(r vnodes.Record, given ...vnodes.Record) vnodes.Record {
	if !statebucket.Named(r.Stamp) {
		return r
	}
	returned := r.Stamp
	for _, g := range given {
		if statebucket.Named(g.Stamp) {
			r.Stamp.ID = g.Stamp.ID
		}
		if Shown(g).Stamp.ID == returned.ID {
			break
		}
	}
	return r
}

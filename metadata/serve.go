package metadata

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// JoinRequest is the JSON body of OpJoin.
type JoinRequest struct {
	ClusterID string `json:"cluster_id,omitempty"` // the cluster that the caller means; "" for any
	Member    Member `json:"member"`
	Staged    bool   `json:"staged,omitempty"` // to be committed with the plan
	Follow    bool   `json:"follow,omitempty"` // a member that follows a recovery; it gets a State also while nobody leads
}

// JoinReply is its JSON reply.
type JoinReply struct {
	ClusterID string `json:"cluster_id"`
	State     []byte `json:"state"` // encoded, with the new member in it
}

// ParseJoin parses and validates the untrusted body of OpJoin.
func ParseJoin(body []byte) (JoinRequest, error) {
	var req JoinRequest
	err := json.Unmarshal(body, &req)
	if err == nil {
		err = req.Member.Check()
	}
	if err != nil {
		return req, wire.Errorf(wire.BadRequest, "join: %v", err)
	}
	return req, nil
}

// Serve answers the operations of this package for another node: OpRing, OpWatch
// and OpPropose. from is the calling node as its connection proved it,
// empty for a client; epoch is the caller's. Errors are *wire.Error.
func (s *Store) Serve(ctx context.Context, op wire.Op, from ring.NodeID, epoch uint64, body []byte) ([]byte, error) {
	switch op {
	case wire.OpRing:
		return s.serveRing(from, ring.Epoch(epoch), body)
	case wire.OpWatch, wire.OpPropose:
		if _, ok := s.State().Member(from); !ok {
			return nil, wire.Errorf(wire.NotMember, "node %q is no member of this cluster, as far as this node knows", from)
		}
		if op == wire.OpWatch {
			return s.serveWatch(ctx, from, ring.Epoch(epoch), body)
		}
		if !s.State().Current(from) {
			return nil, wire.Errorf(wire.NotMember, "node %q has left this cluster", from)
		}
		return s.servePropose(ctx, body)
	}
	return nil, wire.Errorf(wire.BadRequest, "operation %d is not metadata's", op)
}

// serveRing answers OpRing with the State, if it is newer than the caller's. Non-members do not get the
// gossip key.
func (s *Store) serveRing(from ring.NodeID, epoch ring.Epoch, body []byte) ([]byte, error) {
	var c watchCall
	if len(body) > 0 && json.Unmarshal(body, &c) != nil {
		c = watchCall{} // an unknown body gets the whole State
	}
	st := s.State()
	if s.compare(from, &c) || st.Epoch <= epoch {
		return nil, nil
	}
	var b []byte
	var err error
	if _, member := st.Member(from); member {
		b, err = s.stateFor(from, epoch, c.Delta)
	} else {
		b, err = s.encodings().public()
	}
	if err != nil {
		return nil, wire.Errorf(wire.Internal, "encode state: %v", err)
	}
	return b, nil
}

// Admit makes a node a member, through the leader, and returns the State that it
// begins with. Admitting the same node again changes nothing, so a joiner asks
// until it gets an answer. Errors as for Propose.
//
// A Follow request, after a recovery, comes from a current or former member and admits no one.
// Without a leader it gets the local State, which may be stale; if the node was removed
// meanwhile, it learns that later. A node whose staged join was cleared gets the State that says
// so, and leaves.
func (s *Store) Admit(ctx context.Context, req JoinRequest) (JoinReply, error) {
	id := s.State().ClusterID
	if req.ClusterID != "" && req.ClusterID != id {
		return JoinReply{}, wire.Errorf(wire.WrongCluster, "this is cluster %s, not %s", id, req.ClusterID)
	}
	join := Join(req.Member)
	switch {
	case req.Follow:
		join = Address(req.Member)
	case req.Staged:
		// step checks this only for immediate joins, and must decide as older versions do.
		if why := s.State().fits(&req.Member); why != "" {
			return JoinReply{}, wire.Errorf(wire.Refused, "%s", why)
		}
		join = StageJoin(req.Member)
	}
	m, known := s.State().Member(req.Member.ID)
	follows := req.Follow && known && !m.Gone()
	if follows { // it can be answered without a leader, so it waits only briefly for one
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, 2*majorityPatience)
		defer cancel()
	}
	err := s.Propose(ctx, join)
	m, _ = s.State().Member(req.Member.ID) // Propose has caught up with any refusal
	leaderless := follows && errors.Is(err, &wire.Error{Code: wire.Unavailable})
	joinCleared := req.Follow && m.Home && errors.Is(err, &wire.Error{Code: wire.Refused})
	if err != nil && !leaderless && !joinCleared {
		return JoinReply{}, err
	}
	b, err := s.stateFor(req.Member.ID, 0, false)
	if err != nil {
		return JoinReply{}, wire.Errorf(wire.Internal, "encode state: %v", err)
	}
	return JoinReply{ClusterID: id, State: b}, nil
}

// behind is the message of a Fetch that found nothing.
func behind(want, have ring.Epoch, last error) string {
	if last == nil {
		return fmt.Sprintf("no member has epoch %d, newest %d", want, have)
	}
	return fmt.Sprintf("epoch %d cannot be fetched, have %d: %v", want, have, last)
}

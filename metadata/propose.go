package metadata

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	proposeTimeout   = 10 * time.Second // for callers whose context has no deadline
	majorityPatience = 2 * time.Second  // how long to wait for a lost majority of voters
	maxHops          = 1                // a proposal is passed on at most once
)

// backoff is the wait after a failed request to the leader.
var backoff = system.Backoff{First: 10 * time.Millisecond, Limit: 250 * time.Millisecond}

// proposal is the JSON body of OpPropose.
type proposal struct {
	Command Command `json:"command"`
	Hops    int     `json:"hops"` // how often it may still be passed on
}

// proposalReply is the JSON reply: the epoch that holds the command's effect.
type proposalReply struct {
	Epoch ring.Epoch `json:"epoch"`
}

// Propose has c applied, whichever node leads, and returns when State here holds
// its effect. It tries again while no leader can be found, until ctx ends or, without
// a deadline, for proposeTimeout. Errors are *wire.Error: Refused, Conflict,
// BadRequest and NotSupported as step says; Unavailable when no leader answered in
// time, and then c may yet be applied; Behind when c was applied and State here
// could not be brought up to it. With a refusal comes the epoch that it was decided
// on, and State here is as new as that unless no member can be reached.
func (s *Store) Propose(ctx context.Context, c Command) error {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, proposeTimeout)
		defer cancel()
	}
	c = c.stamped() // once: every try is the same request
	began := time.Now()
	var hint ring.NodeID
	for try := 0; ; try++ {
		if err := s.forkError(); err != nil {
			return err
		}
		at := s.proposeTo(hint, try)
		epoch, err := s.proposeAt(ctx, c, at, maxHops)
		if err == nil {
			return s.Fetch(ctx, epoch, at)
		}
		again, next := retry(err)
		if !again {
			s.catchUp(ctx, err, at)
			return err
		}
		hint = next
		if hint == "" || try > 0 {
			s.sleep(ctx, backoff.Delay(try))
		}
		switch {
		case s.ctx.Err() != nil:
			return errClosed()
		case errors.Is(err, &wire.Error{Code: wire.NotMember}) && !s.State().Current(s.self):
			return err
		case time.Since(began) > majorityPatience && s.lostMajority() != "":
			return wire.Errorf(wire.Unavailable, "%s", s.lostMajority())
		case ctx.Err() != nil:
			return wire.Errorf(wire.Unavailable, "no leader has taken the %s command: %v", c.Op, err)
		}
	}
}

// lostMajority says which voters are not up if too few are for a leader; else it is empty.
func (s *Store) lostMajority() string {
	var voters int
	var down []string
	for _, m := range s.State().Members {
		if !m.Voter {
			continue
		}
		voters++
		if m.ID != s.self && !s.cfg.Up(m.ID) {
			down = append(down, m.Name)
		}
	}
	if 2*(voters-len(down)) > voters {
		return ""
	}
	return fmt.Sprintf("the ring cannot change: %d of raft's %d voters cannot be reached (%s), and it takes a majority; %s. "+
		"Start them again, or, if they are lost for good, stop one of the others and run there: ringcore recover --data-dir DIR (DIR is that node's --data-dir)", len(down), voters, strings.Join(down, ", "), s.dataServed())
}

// dataServed says how many partitions lack a majority of live replicas.
func (s *Store) dataServed() string {
	r := s.State().Ring
	unserved := 0
	for p := range ring.Partition(r.Q()) {
		if voters := r.Voters(p, 0); !elects(voters, voters, func(id ring.NodeID) bool { return id == s.self || s.cfg.Up(id) }) {
			unserved++
		}
	}
	if unserved == 0 {
		return "every partition has a majority of its replicas, and is served"
	}
	return fmt.Sprintf("%d of %d partitions have no majority of their replicas either, and their requests fail", unserved, r.Q())
}

// apply proposes c on this node, the leader, unless it makes the plan contradictory.
func (s *Store) apply(ctx context.Context, c Command) (ring.Epoch, error) {
	if err := s.awaitTakeOver(ctx); err != nil {
		return 0, err
	}
	st := s.State()
	if err := st.contradiction(&c); err != nil {
		err.Epoch = uint64(st.Epoch)
		return 0, err
	}
	if c.Op == opChange || c.Op == opCommitPlan {
		return s.applyChanges(ctx, c)
	}
	return s.raft().propose(ctx, c)
}

// awaitTakeOver fails unless this node leads, and has checked that raft's log holds all that was committed.
func (s *Store) awaitTakeOver(ctx context.Context) error {
	for !s.Leading() {
		switch {
		case s.Fork() != "":
			return s.forkError()
		case !s.raft().leads() || ctx.Err() != nil || s.ctx.Err() != nil:
			return s.raft().notLeader()
		}
		s.sleep(ctx, backoff.First)
	}
	return nil
}

// catchUp brings State to the epoch at which a command was refused, if it can, so
// that the caller sees why: a transfer that it meant to commit is aborted, say.
func (s *Store) catchUp(ctx context.Context, refusal error, at ring.NodeID) {
	if e, ok := errors.AsType[*wire.Error](refusal); ok && e.Epoch > 0 {
		if err := s.Fetch(ctx, ring.Epoch(e.Epoch), at); err != nil {
			s.log.Debug("state of a refusal not fetched", "epoch", e.Epoch, "err", err)
		}
	}
}

// retry reports whether another try may do better, and whom the error names as leader.
func retry(err error) (again bool, leader ring.NodeID) {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		switch e.Code {
		case wire.NotLeader:
			return true, ring.NodeID(e.Message)
		case wire.Refused, wire.Conflict, wire.BadRequest, wire.NotSupported:
			return false, ""
		}
	}
	return true, ""
}

// proposeTo picks the node to try: this one if it leads, else whom the last answer
// named, else the leader that is known, else the members in turn.
func (s *Store) proposeTo(hint ring.NodeID, try int) ring.NodeID {
	if s.raft().leads() {
		return s.self
	}
	if _, ok := s.State().Member(hint); ok && hint != s.self {
		return hint
	}
	// A leader that did not answer must not be the only one tried: another member may reach it.
	if id, ok := s.Leader(); ok && id != s.self && try%2 == 0 && s.cfg.Up(id) {
		return id
	}
	others := s.others()
	if len(others) == 0 {
		return s.self
	}
	return others[try/2%len(others)]
}

// proposeAt hands c to one node, which may be this one. Another may pass it on so many times.
func (s *Store) proposeAt(ctx context.Context, c Command, to ring.NodeID, hops int) (ring.Epoch, error) {
	if to == s.self {
		return s.apply(ctx, c)
	}
	var r proposalReply
	err := s.call(ctx, to, wire.OpPropose, proposal{c, hops}, &r)
	return r.Epoch, err
}

// servePropose answers OpPropose.
func (s *Store) servePropose(ctx context.Context, body []byte) ([]byte, error) {
	var p proposal
	if err := json.Unmarshal(body, &p); err != nil {
		return nil, wire.Errorf(wire.BadRequest, "propose: %v", err)
	}
	var epoch ring.Epoch
	var err error
	leader, known := s.Leader()
	switch {
	case s.raft().leads():
		epoch, err = s.apply(ctx, p.Command)
	case known && leader != s.self && p.Hops > 0:
		epoch, err = s.proposeAt(ctx, p.Command, leader, min(p.Hops, maxHops)-1)
	default:
		err = wire.Errorf(wire.NotLeader, "%s", leader)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(proposalReply{epoch})
}

// call sends a JSON request with a JSON reply, which must not be empty, and waits for it
// no longer than the profile says.
func (s *Store) call(ctx context.Context, to ring.NodeID, op wire.Op, request, reply any) error {
	ctx, cancel := context.WithTimeout(ctx, s.waits.rpc)
	defer cancel()
	return s.callWithin(ctx, to, op, request, reply)
}

// callWithin is call, but waits until ctx ends.
func (s *Store) callWithin(ctx context.Context, to ring.NodeID, op wire.Op, request, reply any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return wire.Errorf(wire.BadRequest, "encode command: %v", err)
	}
	b, err := s.cfg.Caller.Call(ctx, to, op, uint64(s.State().Epoch), body)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(b, reply); err != nil {
		return wire.Errorf(wire.BadRequest, "reply of node %s: %v", to, err)
	}
	return nil
}

// AbortTransfer gives up the open transfer with that session id.
func (s *Store) AbortTransfer(ctx context.Context, session, reason string) error {
	st := s.State()
	i := st.open(session)
	if i < 0 {
		return wire.Errorf(wire.NotFound, "transfer %s is not under way", session)
	}
	return s.Propose(ctx, Abort(&st.Transfers[i], reason))
}

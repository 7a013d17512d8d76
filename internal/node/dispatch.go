package node

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// requests handles the requests on peer and client connections.
type requests struct{ c *core }

// Serve passes r on to the part that answers it.
func (h requests) Serve(r *dataplane.Request) {
	c := h.c
	if c.refuseRemoved(r) {
		return
	}
	if r.From == "" && (r.Op == wire.OpFold || r.Op == wire.OpBarrier) { // only nodes know these
		r.Reply(wire.NotSupported, c.epoch(), unknownOp(r.Op))
		return
	}
	switch r.Op {
	case wire.OpCommand, wire.OpQuery, wire.OpAwait, wire.OpCover, wire.OpEffect, wire.OpConsensus, wire.OpRead, wire.OpHintStores,
		wire.OpFold, wire.OpBarrier, wire.OpPing:
		why := c.n.whyNotServing()
		gone := r.From != "" && !c.isCurrent(r.From)
		if gone && (r.Op == wire.OpCommand || r.Op == wire.OpQuery) && !ofEndUser(r) {
			// A member that has left forwards its remaining requests as a client, which cannot speak for an end user.
			r.From = ""
			gone = false
		}
		switch {
		case why != "":
			r.Reply(wire.Unavailable, c.epoch(), []byte(why))
		case gone:
			r.Reply(wire.NotMember, c.epoch(), []byte("the calling node has left the cluster"))
		case !c.refuseAwait(r) && !c.registry.refuseRequest(r) && !c.serveOldWatcher(r):
			c.router.Serve(r)
		}
	case wire.OpRing:
		c.serveMeta(r)
	case wire.OpWatch, wire.OpPropose:
		c.servePeer(r, c.serveMeta)
	case wire.OpProgress, wire.OpStatus, wire.OpRepair, wire.OpRepairs, wire.OpSizes, wire.OpLoad, wire.OpCopies, wire.OpObserve:
		c.servePeer(r, c.serveOperator)
	default:
		r.Reply(wire.NotSupported, c.epoch(), unknownOp(r.Op))
	}
}

// unknownOp returns the error message for an operation that this version lacks.
func unknownOp(op wire.Op) []byte {
	return fmt.Appendf(nil, "this node does not know operation %d: the caller is of another version", op)
}

// serveMeta passes r to the metadata store and replies, on the calling goroutine.
func (c *core) serveMeta(r *dataplane.Request) {
	body, err := c.meta.Serve(r.Context(), r.Op, r.From, r.Epoch, r.Body)
	c.answer(r, body, err)
}

// serveOperator answers with this node's share of what an operator has asked another node.
func (c *core) serveOperator(r *dataplane.Request) {
	share, err := c.n.operatorShare(r.Context(), r.Op, r.Body)
	var body []byte
	if err == nil && share != nil {
		body, err = json.Marshal(share)
	}
	c.answer(r, body, err)
}

// servePeer answers a request that only nodes may send. serve runs in a goroutine, so it may block.
func (c *core) servePeer(r *dataplane.Request, serve func(*dataplane.Request)) {
	if r.From == "" {
		r.Reply(wire.Refused, c.epoch(), []byte("only nodes may ask this"))
	} else if !c.tasks.Go(func() { serve(r) }) {
		r.Reply(wire.ShuttingDown, c.epoch(), nil)
	}
}

// serveJoin admits a node that is reachable at its advertised address. It refuses while this node
// is itself joining another cluster.
func (c *core) serveJoin(r *dataplane.Request) {
	c.n.admitting.RLock()
	defer c.n.admitting.RUnlock()
	if c.n.joining.Load() {
		r.Reply(wire.Conflict, 0, []byte(joiningItself))
		return
	}
	req, err := metadata.ParseJoin(r.Body)
	if err == nil {
		err = c.checkJoiner(r, &req.Member)
	}
	if err == nil {
		err = c.callBack(r.Context(), &req.Member)
	}
	var body []byte
	if err == nil {
		var reply metadata.JoinReply
		reply, err = c.meta.Admit(r.Context(), req)
		if err == nil {
			body, err = json.Marshal(reply)
		}
	}
	c.auditJoin(r, &req, err)
	c.answer(r, body, err)
}

func (c *core) answer(r *dataplane.Request, body []byte, err error) {
	if err != nil {
		e := asWireError(err)
		r.Reply(e.Code, max(e.Epoch, c.epoch()), []byte(e.Message))
		return
	}
	r.Reply(wire.OK, c.epoch(), body)
}

// streams handles the streams that peers open for bulk data.
type streams struct{ c *core }

// ServeStream reads the request that opens s and passes both on.
func (h streams) ServeStream(ctx context.Context, s *dataplane.Stream) {
	first, err := s.ReadFrame()
	if err != nil {
		return
	}
	if h.c.n.outdated.Load() || h.c.registry.refuse(s.Peer(), 0) != "" || !currentHost(h).admitsStream(ctx, s.Peer(), ring.Epoch(first.Epoch)) {
		return
	}
	if first.Op == wire.OpCover || first.Op == wire.OpFold {
		h.c.router.ServeStream(ctx, s, first)
		return
	}
	h.c.vnodes().ServeStream(ctx, s, first)
}

// nonMembers handles requests that need no membership.
type nonMembers struct{ c *core }

// Serve handles introductions and joins.
func (h nonMembers) Serve(r *dataplane.Request) {
	c := h.c
	switch r.Op {
	case wire.OpIntroduce:
		var i wire.Introduction
		if json.Unmarshal(r.Body, &i) == nil && i.ClusterID == c.clusterID {
			if !c.isMember(ring.NodeID(i.NodeID)) {
				system.Wake(c.strangerCalled)
			}
			if known, _ := c.resolve(ring.NodeID(i.NodeID)); known != i.Addr || i.Generation != c.generation {
				c.addrAnnounced(ring.NodeID(i.NodeID), i.Addr) // it has been restarted elsewhere
			}
		} else {
			c.n.foreign.noteCall(i)
		}
		me := introduceReply{Introduction: c.introduction(), Incarnation: c.self.Incarnation, LostLog: c.meta.LostLog() != nil}
		me.Epoch = max(c.epoch(), uint64(c.vnodes().HeldEpoch())) // Recover must not roll back past either epoch
		if c.meta.Fork() != "" {
			me.Forked = true
			me.Placement = c.meta.State().Placement()
		}
		body, err := json.Marshal(me)
		c.answer(r, body, err)
	case wire.OpJoin:
		if !c.tasks.Go(func() { c.serveJoin(r) }) {
			r.Reply(wire.ShuttingDown, 0, nil)
		}
	default:
		r.Reply(wire.NotSupported, 0, unknownOp(r.Op))
	}
}

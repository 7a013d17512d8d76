package node

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/builtin"
	"github.com/ringcore/ringcore/internal/services/enduser"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Command implements ringcore.Node.Command.
func (n *Node) Command(ctx context.Context, service string, call wire.Call) ([]byte, error) {
	if header.FromLeader(call.Body) {
		return nil, errNotFromLeader
	}
	return leadershipCaller{n}.Command(ctx, service, call)
}

// A program may forward its own clients' bodies to its node, so that must not believe the mark either.
var errNotFromLeader = wire.Errorf(wire.BadRequest, "only a Leadership may call as a partition's leader")

// leadershipCaller is the node as the calls of WhileLeading use it. Its commands may have the mark header.Leader.
type leadershipCaller struct{ *Node }

func (n leadershipCaller) Command(ctx context.Context, service string, call wire.Call) ([]byte, error) {
	c, err := n.servingCall(ctx, service, call.Body)
	if err != nil {
		return nil, err
	}
	call.Body = bytes.Clone(call.Body) // the command may outlive ctx
	bindID(&call)
	return c.router.Command(ctx, service, call)
}

// bindID makes an id that the caller has chosen specific to the call's content. Leaders and kv's siblings
// take two commands with one id for the same command, and would drop the second.
func bindID(call *wire.Call) {
	if call.ID == 0 {
		return
	}
	sum := sha256.Sum256(wire.AppendCall(nil, &wire.Call{ID: call.ID, Bucket: call.Bucket, Key: call.Key, Body: call.Body}))
	call.ID = max(binary.BigEndian.Uint64(sum[:]), 1)
}

// Query implements ringcore.Node.Query.
func (n *Node) Query(ctx context.Context, service string, call wire.Call) ([]byte, error) {
	c, err := n.servingCall(ctx, service, call.Body)
	if err != nil {
		return nil, err
	}
	call.Body = bytes.Clone(call.Body) // the query may outlive ctx
	return c.router.Query(ctx, service, call)
}

// Commands implements ringcore.Node.Commands.
func (n *Node) Commands(ctx context.Context, service string, calls []wire.Call, each func(i int, reply []byte, err error)) {
	n.runBatch(service, calls, each, func(c *core, calls []wire.Call) { c.router.Commands(ctx, service, calls, each) })
}

// Queries implements ringcore.Node.Queries.
func (n *Node) Queries(ctx context.Context, service string, calls []wire.Call, each func(i int, reply []byte, err error)) {
	n.runBatch(service, calls, each, func(c *core, calls []wire.Call) { c.router.Queries(ctx, service, calls, each) })
}

// runBatch passes a copy of calls to run, or fails them all if the service is not served.
func (n *Node) runBatch(service string, calls []wire.Call, each func(i int, reply []byte, err error), run func(c *core, calls []wire.Call)) {
	c, err := n.servingTo(service)
	if err != nil {
		refuseAll(calls, err, each)
		return
	}
	if slices.ContainsFunc(calls, func(call wire.Call) bool { return header.NamesUser(call.Body) }) {
		refuseAll(calls, enduser.ErrUnvouched, each)
		return
	}
	if slices.ContainsFunc(calls, func(call wire.Call) bool { return header.FromLeader(call.Body) }) {
		refuseAll(calls, errNotFromLeader, each)
		return
	}
	calls = slices.Clone(calls)
	for i := range calls {
		calls[i].Body = bytes.Clone(calls[i].Body) // the calls may outlive ctx
		bindID(&calls[i])
	}
	run(c, calls)
}

// refuseAll reports err for every call.
func refuseAll(calls []wire.Call, err error, each func(i int, reply []byte, err error)) {
	for i := range calls {
		each(i, nil, err)
	}
}

// Cover implements ringcore.Node.Cover.
func (n *Node) Cover(ctx context.Context, service string, body []byte, opts dataplane.CoverOptions, emit func(dataplane.CoverItem) error) (dataplane.CoverResult, error) {
	c, err := n.servingTo(service)
	if err != nil {
		return dataplane.CoverResult{}, err
	}
	return c.router.Cover(ctx, service, body, opts, emit)
}

// servingTo is like serving, but also checks that the service is registered.
func (n *Node) servingTo(service string) (*core, error) {
	c, err := n.serving()
	if err != nil {
		return nil, err
	}
	if why := c.registry.refuse(c.self.ID, wire.ServiceID(service)); why != "" {
		return nil, wire.Errorf(wire.Unavailable, "%s", why)
	}
	if _, ok := c.vnodes().Service(wire.ServiceID(service)); !ok || service == builtin.Permits {
		var known []string
		for _, s := range c.vnodes().Services() {
			known = append(known, s.Name)
		}
		slices.Sort(known)
		return nil, wire.Errorf(wire.BadRequest, "service %q is not registered on this node, which has %s", service, strings.Join(known, ", "))
	}
	return c, nil
}

// Locate implements ringcore.Node.Locate.
func (n *Node) Locate(bucket string, key []byte) ring.Partition {
	c := n.core.Load()
	if c == nil {
		return 0
	}
	return c.meta.Ring().Locate(bucket, key)
}

// cluster returns the node's core, or an error while it belongs to no cluster.
func (n *Node) cluster() (*core, error) {
	if c := n.core.Load(); c != nil {
		return c, nil
	}
	return nil, wire.Errorf(wire.Unavailable, "this node belongs to no cluster yet: %s", n.waitingFor())
}

// serving is like cluster, but also fails while the node refuses commands.
func (n *Node) serving() (*core, error) {
	c, err := n.cluster()
	if err != nil {
		return nil, err
	}
	if why := n.whyNotServing(); why != "" {
		return nil, wire.Errorf(wire.Unavailable, "%s", why)
	}
	return c, nil
}

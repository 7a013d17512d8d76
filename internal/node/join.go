package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/resignation"
	"github.com/ringcore/ringcore/metadata"
)

// joinTimeout bounds one request to a seed.
const joinTimeout = 10 * time.Second

// Join implements ringcore.Node.Join.
func (n *Node) Join(ctx context.Context, seed string, discard bool) error {
	return n.joinBy(ctx, &joinIntent{Seeds: []string{seed}, Discard: discard})
}

// StageJoin implements ringcore.Node.StageJoin.
func (n *Node) StageJoin(ctx context.Context, seed string, discard bool) error {
	return n.joinBy(ctx, &joinIntent{Seeds: []string{seed}, Discard: discard, Staged: true})
}

var errAlreadyJoining = wire.Errorf(wire.Refused, "this node is already joining a cluster")

func (n *Node) joinBy(ctx context.Context, intent *joinIntent) error {
	if err := n.mayJoin(ctx, intent.Seeds[0]); err != nil {
		return err
	}
	c := n.core.Load()
	if c == nil {
		return errAlreadyJoining
	}
	// What WhileLeading saves is data too, which the join must not drop unasked.
	if err := c.vnodes().AfterResigning(ctx, resignation.Scope{}, func() error { return n.intendJoin(intent) }); err != nil {
		return err
	}
	err := n.join(ctx)
	if err == nil || definitive(err, true) {
		return err
	}
	if !n.tasks.Go(n.resumeJoin) {
		return wire.Errorf(wire.ShuttingDown, "the node is stopping; it resumes the join when it is started again")
	}
	return wire.Errorf(wire.Maybe, "the cluster has not answered (%v): this node serves nothing and goes on asking until it has; see its members", err)
}

// reached reports whether the connection was established before err occurred.
func reached(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return !ok || op.Op != "dial"
}

// mayJoin checks what can be checked before anything changes.
func (n *Node) mayJoin(ctx context.Context, seed string) error {
	if err := wire.CheckAddr(seed); err != nil {
		return wire.Errorf(wire.BadRequest, "%v, the --addr of a member of the cluster to join", err)
	}
	c := n.core.Load()
	if c == nil || n.joining.Load() {
		return errAlreadyJoining
	}
	i, err := introduceWithin(ctx, 2*time.Second, seed, c.identity(), c.introduction())
	switch {
	case dataplane.IsUntrusted(err):
		return wire.Errorf(wire.Refused, "%v", err)
	case err != nil && !reached(err):
		return wire.Errorf(wire.Unavailable, "no node answers at %s (%v): give the --addr of a running member", seed, err)
	case err != nil:
		return wire.Errorf(wire.Unavailable, "what listens at %s is not the --addr of a node that runs (%v): give that of a member, not its HTTP, RESP or gossip address", seed, err)
	case i.NodeID == string(c.self.ID):
		return wire.Errorf(wire.Refused, "%s is this node itself: ask it to join by the address of another node", seed)
	case i.ClusterID == c.clusterID:
		c.book.put(i.Introduction) // the known address may be stale
		return wire.Errorf(wire.Refused, "this node and %s are members of the same cluster already, and know where the other is", i.Name)
	case len(c.others()) > 0:
		how := "start it with --join " + c.self.Addr
		if i.HTTPAddr != "" {
			how = "ringcore cluster join " + c.self.Addr + " --endpoint " + n.cfg.scheme() + i.HTTPAddr
		}
		return wire.Errorf(wire.Refused, "this node is a member of a cluster with %d others, and joins no other one. If %s is to join them, ask that node: %s", len(c.others()), i.Name, how)
	}
	return nil
}

// intendJoin stops serving and persists intent. It refuses if the node holds data that may not be
// discarded.
func (n *Node) intendJoin(intent *joinIntent) error {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	c := n.core.Load()
	if c == nil || n.closed || n.joining.Swap(true) {
		return errAlreadyJoining
	}
	c.vnodes().Freeze(true)
	held, err := c.vnodes().Records()
	alone := n.admitting.TryLock() // joining is set, so no new admission can start
	if alone {
		n.admitting.Unlock()
	}
	switch {
	case !alone:
		err = wire.Errorf(wire.Refused, "another node is just joining this one's cluster")
	case len(c.others()) > 0:
		err = wire.Errorf(wire.Refused, "another node has just joined this one's cluster")
	case err != nil:
		err = wire.Errorf(wire.Refused, "this node cannot tell whether it holds data: %v", err)
	case held > 0 && !intent.Discard:
		err = n.refuseToLose(held, intent)
	default:
		n.id.Join = intent
		if err = n.dir.save(n.id); err != nil {
			n.id.Join = nil
		}
	}
	if err != nil {
		c.vnodes().Freeze(false)
		n.joining.Store(false)
	}
	return err
}

// refuseToLose refuses a join that would delete records. Its advice must also work if the seed holds records too.
func (n *Node) refuseToLose(held int64, intent *joinIntent) error {
	seed := intent.Seeds[0]
	discard := "call Join again with discard"
	if n.cfg.HTTPAddr != off {
		flags := " --discard --commit"
		if intent.Staged {
			flags = " --discard"
		}
		discard = `repeat the request with "discard":true, or run: ringcore cluster join ` + seed + flags + n.endpoint()
	}
	return wire.Errorf(wire.Refused, "this node holds %d records, which would be lost, since no other node has them. "+
		"To join and lose them, %s; to keep them, first make a backup, and restore it with --merge after the join. "+
		"A WhileLeading or a schedule writes soon after a node starts, so start further nodes with --join %s",
		held, discard, seed)
}

// resumeJoin goes on with a join that was begun, or that --join asks for, until
// it succeeds or is refused.
func (n *Node) resumeJoin() {
	for wait := 50 * time.Millisecond; ; wait = min(2*wait, time.Second) {
		err := n.join(n.ctx)
		if err == nil || n.ctx.Err() != nil {
			return
		}
		if definitive(err, n.hasCluster()) {
			n.joinErr.Store(&err)
			n.log.Error("join refused", "err", err)
			n.notify()
			return
		}
		n.logNotJoined(err.Error())
		if !system.Sleep(n.ctx, wait) {
			return
		}
	}
}

// logNotJoined logs why a join attempt failed; repeats are logged at debug level.
func (n *Node) logNotJoined(why string) {
	level := slog.LevelWarn
	if last := n.notJoined.Swap(&why); last != nil && *last == why {
		level = slog.LevelDebug
	}
	n.log.Log(n.ctx, level, "not joined yet, the node goes on asking", "err", why)
}

// definitive reports whether err is a final refusal of a join. A seed that is itself joining
// (Conflict) is final only if this node has a cluster: two nodes joining each other would otherwise
// wait forever. A node without a cluster retries.
func definitive(err error, hasCluster bool) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return ok && (e.Code == wire.Refused || e.Code == wire.BadRequest || e.Code == wire.NotMember || e.Code == wire.Conflict && hasCluster)
}

// hasCluster reports whether the node has a cluster of its own to go back to.
func (n *Node) hasCluster() bool { return n.member.Load() }

// join asks the seeds for admission and switches to their cluster. A refusal clears the join intent
// and restores the node's previous state. Without an answer the intent remains.
func (n *Node) join(ctx context.Context) error {
	n.lifecycle.Lock()
	intent := n.id.Join
	isNew := n.id.ClusterID == ""
	self := n.self()
	n.lifecycle.Unlock()
	if intent == nil { // the node has created a cluster instead
		return nil
	}
	seeds := sortedSet(slices.Concat(intent.Seeds, n.cfg.Join))
	var err error
	if isNew {
		seeds, err = n.seedsToJoin(ctx, seeds)
	} else {
		seeds = n.withoutSelf(ctx, seeds)
	}
	n.entering.Lock()
	defer n.entering.Unlock()
	switch {
	case isNew && n.hasCluster(): // it has just created one
		return nil
	case definitive(err, false):
		return errors.Join(err, n.giveUpJoin())
	case err != nil:
		return err
	}
	var errs []error
	for _, seed := range seeds {
		reply, err := n.askToJoin(ctx, seed, n.tls.trust(), metadata.JoinRequest{Member: self, Staged: intent.Staged})
		if err == nil {
			return n.switchCluster(reply)
		}
		if definitive(err, n.hasCluster()) {
			return errors.Join(err, n.giveUpJoin())
		}
		errs = append(errs, fmt.Errorf("%s: %w", seed, err))
	}
	return errors.Join(errs...)
}

func (n *Node) askToJoin(ctx context.Context, seed string, trust *dataplane.Trust, req metadata.JoinRequest) (metadata.JoinReply, error) {
	var reply metadata.JoinReply
	body, err := json.Marshal(req)
	if err != nil {
		return reply, err
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	f, err := dataplane.CallStranger(ctx, seed, dataplane.Identity{NodeID: req.Member.ID, Addr: req.Member.Addr, Trust: trust, Network: n.env.Network}, wire.OpJoin, body)
	if dataplane.IsUntrusted(err) {
		return reply, wire.Errorf(wire.Refused, "%v", err)
	}
	if err != nil {
		return reply, err
	}
	err = json.Unmarshal(f.Body, &reply)
	if err == nil {
		err = wire.CheckName(reply.ClusterID) // it becomes a folder's name
	}
	if err != nil {
		return reply, wire.Errorf(wire.BadRequest, "what answers at %s is no cluster that can be joined: its id is %v", seed, err)
	}
	return reply, nil
}

// switchCluster moves the node to the cluster that admitted it. For crash safety it persists the
// new state, then updates node.json, then deletes the old cluster's directory. A staged join keeps
// that directory.
func (n *Node) switchCluster(reply metadata.JoinReply) error {
	first, err := metadata.Decode(reply.State)
	if err == nil && first.ClusterID != reply.ClusterID {
		err = fmt.Errorf("the state is that of cluster %q", first.ClusterID)
	}
	for i := 0; err == nil && i < len(first.Members); i++ {
		err = wire.CheckName(first.Members[i].Name) // names are printed on terminals
	}
	if err != nil {
		return fmt.Errorf("the cluster's answer: %w", err)
	}
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	if n.closed {
		return wire.Errorf(wire.ShuttingDown, "the node is stopping")
	}
	next := *n.id
	next.ClusterID = reply.ClusterID
	next.Join = nil
	if me, _ := first.Member(n.nodeID); me.Staged && n.id.ClusterID != reply.ClusterID {
		next.Home = n.id.ClusterID
	}
	if c := n.core.Load(); c == nil || c.clusterID != reply.ClusterID {
		if c != nil {
			n.closeCore(c)
		}
		if err := n.openCore(reply.ClusterID, first); err != nil {
			return err
		}
	}
	if err := n.dir.save(&next); err != nil {
		return err
	}
	old := n.id.ClusterID
	n.id = &next
	n.member.Store(true)
	n.joining.Store(false)
	n.notify()
	n.log.Info("admitted to a cluster", "cluster", reply.ClusterID)
	if old != "" && old != reply.ClusterID && next.Home == "" {
		n.removeCluster(old)
	}
	return nil
}

// giveUpJoin resumes the previous cluster after a refused join. A node that never had one stays
// without, and Ready reports the refusal.
func (n *Node) giveUpJoin() error {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	n.id.Join = nil
	if err := n.dir.save(n.id); err != nil {
		return err
	}
	if n.id.ClusterID == "" {
		return nil
	}
	if n.core.Load() == nil {
		if err := n.openCore(n.id.ClusterID, nil); err != nil {
			return err
		}
	}
	n.core.Load().vnodes().Freeze(false)
	n.joining.Store(false)
	n.notify()
	return nil
}

// endpoint returns the --endpoint flag for this node, for use in error messages. The node must have an HTTP port.
func (n *Node) endpoint() string {
	return " --endpoint " + n.cfg.scheme() + n.cfg.advertised(n.cfg.HTTPAddr)
}

// stranger is the node's identity before it has opened its cluster.
func (n *Node) stranger() dataplane.Identity {
	return dataplane.Identity{NodeID: n.nodeID, Trust: n.tls.trust(), Network: n.env.Network}
}

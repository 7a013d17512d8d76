package slot

import (
	"cmp"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/backlog"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Once a command has run, its effect must pass the links and commit logs of its replicas, however full they are. So a new
// command waits for room before it runs, in the node's backlog.Queue. The worker goes on with other keys meanwhile.

// linkState is what a vnode keeps for that wait. Worker only.
type linkState struct {
	waiting int // commands
	sizes   effectSizes
}

// handleNew is handle for a request that has not been paced to the links yet. Worker only.
func (v *Vnode) handleNew(r *wire.Request) {
	if !v.mayWaitForLinks(r) {
		v.handle(r)
		return
	}
	c := &backlog.Command{
		Path: v.pathOf(r), Key: backlog.KeyOf(v, r.Call.Bucket, r.Call.Key), Source: callerOf(r),
		Bytes: v.links.sizes.expected(r), Guessed: v.Service.Prompt == nil, Deadline: r.Deadline,
	}
	c.Turn = func(verdict backlog.Verdict) { v.endLinkWait(r, c, verdict) }
	switch v.env.Config.RoundTrips.Queue.Ask(c) {
	case backlog.Go:
		v.handle(r)
	case backlog.Wait:
		v.links.waiting++
	case backlog.Refuse:
		v.refuseForLink(r, c)
	}
}

// callerOf returns the end user or connection that r is of; nil for a caller in this process.
func callerOf(r *wire.Request) any {
	if caller, ok := r.Caller.(backlog.Caller); ok {
		return caller.Source()
	}
	return nil
}

// mayWaitForLinks reports whether r is new work, while some link or commit log is full.
func (v *Vnode) mayWaitForLinks(r *wire.Request) bool {
	voting, links := v.Gate().Voting, v.env.Config.RoundTrips
	if r.Op != wire.OpCommand || voting == nil || links == nil {
		return false
	}
	full := func(m ring.Replica) bool { return m.Node != v.env.Node && !links.CanStore(m.Node) }
	if links.Queue.Idle() && links.OwnDisk().HasRoom() && !slices.ContainsFunc(voting.Members, full) {
		return false
	}
	caller, ok := r.Caller.(backlog.Caller)
	retried := ok && caller.MayHaveRun()
	return !retried && v.BeginsWork(r)
}

// endLinkWait takes the verdict on a command that has waited, on any goroutine.
func (v *Vnode) endLinkWait(r *wire.Request, c *backlog.Command, verdict backlog.Verdict) {
	if verdict == backlog.Refuse {
		v.Post(func(v *Vnode) { v.links.waiting-- })
		v.refuseForLink(r, c)
		return
	}
	posted := v.Post(func(v *Vnode) {
		defer c.Done()
		v.links.waiting--
		v.handle(r)
	})
	if !posted {
		c.Done()
		v.refuseStopped(r)
	}
}

func (v *Vnode) refuseForLink(r *wire.Request, c *backlog.Command) {
	if v.env.Config.RoundTrips.IsDisk(c.Bottleneck()) {
		v.refuseForDisk(r)
		return
	}
	v.env.Fail(r, wire.Overload, v.env.Config.RoundTrips.Refusal(c.Bottleneck()))
}

// replicaPath is a vnode's commit log, and the links and logs of the other replicas.
type replicaPath struct {
	v      *Vnode
	exact  bool
	needed int // of those links
}

// pathOf returns the path of a command. One with W=1 needs no link: what does not fit becomes a hint.
func (v *Vnode) pathOf(r *wire.Request) replicaPath {
	voters := v.Gate().Voting.Voters()
	copies := max(r.Call.Copies(voters), ring.Majority(voters))
	if !r.Exact && r.Call.Quorum == 1 {
		copies = r.Call.Copies(voters)
	}
	return replicaPath{v, r.Exact, copies - 1}
}

// Bottleneck implements backlog.Path.
func (p replicaPath) Bottleneck() *backlog.Window {
	if log := p.v.Log(); p.exact && (log == nil || !log.Ready()) {
		return nil // the command is only redirected or held
	}
	own, others := p.v.env.Config.RoundTrips.OwnDisk(), p.quorumWindow()
	if others == nil || own.Limits(others) {
		return &own.Window
	}
	return others
}

// quorumWindow returns the fullest window of the emptiest ones that make a quorum; nil if that needs no other node.
func (p replicaPath) quorumWindow() *backlog.Window {
	var windows []*backlog.Window
	for _, node := range p.receivers() {
		if w := p.v.env.Config.RoundTrips.StoreWindow(node); w != nil {
			windows = append(windows, w)
		}
	}
	needed := min(p.needed, len(windows))
	if needed <= 0 {
		return nil
	}
	slices.SortStableFunc(windows, func(a, b *backlog.Window) int { return cmp.Compare(a.Load(), b.Load()) })
	return windows[needed-1]
}

// receivers returns the other nodes that would be sent an effect now.
func (p replicaPath) receivers() (nodes []ring.NodeID) {
	log, voting := p.v.Log(), p.v.Gate().Voting
	switch {
	case p.exact && log != nil:
		return log.Receivers(p.needed)
	case p.exact, voting == nil:
		return nil
	}
	for _, m := range voting.Members[:voting.Voters()] {
		if m.Node != p.v.env.Node {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}

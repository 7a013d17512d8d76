package slot

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/backlog"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/diskqueue"
)

// Once a command has run, its effect must pass the links and commit logs of its replicas, however full they are. So a new
// command waits for room before it runs, in the node's backlog.Queue. The worker goes on with other keys meanwhile.
// A call that is granted room returns to the inbox, since the worker's time may be scarce too.

// linkState is what a vnode keeps for that wait.
type linkState struct {
	waiting atomic.Int32 // commands, including the granted ones
	granted sync.Map     // the *backlog.Command of each *wire.Request that has returned to the inbox
	sizes   diskqueue.Sizes

	overtaking bool // see runAhead; worker only
}

func (s *linkState) hasWaiting() bool { return s.waiting.Load() > 0 }

// runAhead calls fn, whose commands are older than those that wait already. If any do wait, fn's commands pass without asking for
// room, since they must not queue behind later commands of their keys. Worker only.
func (s *linkState) runAhead(fn func()) {
	outer := s.overtaking // a change of the gate within fn calls this again
	s.overtaking = s.hasWaiting()
	fn()
	s.overtaking = outer
}

// takeGrant must be called for each request that leaves the inbox. Unless it returns nil, Done must follow.
func (s *linkState) takeGrant(r *wire.Request) *backlog.Command {
	if !s.hasWaiting() {
		return nil
	}
	c, found := s.granted.LoadAndDelete(r)
	if !found {
		return nil
	}
	s.waiting.Add(-1)
	return c.(*backlog.Command)
}

// dropGrant is takeGrant for a request that will not run.
func (s *linkState) dropGrant(r *wire.Request) {
	if c := s.takeGrant(r); c != nil {
		c.Done()
	}
}

// passLinks is the stage at which a command waits for room. If it has waited, Done of its grant must follow.
func (v Turn) passLinks(r *wire.Request) (grant *backlog.Command, goesOn bool) {
	grant = v.links.takeGrant(r)
	if grant != nil {
		return grant, true
	}
	switch {
	case !v.mayWaitForLinks(r), v.links.overtaking:
		return nil, true
	case v.waiting.HasWaited(r): // it comes from the disk's queue, and releaseQueue has just checked its room
		return nil, true
	}
	return nil, v.askForRoom(r)
}

// askForRoom reports whether r has room at once. If not, endLinkWait gets the verdict.
func (v *Vnode) askForRoom(r *wire.Request) bool {
	c := &backlog.Command{Ticket: *r.Ticket(), Path: v.pathOf(r), Bytes: v.links.sizes.Expected(r), Guessed: v.Service.Prompt == nil}
	c.OnVerdict = func(verdict backlog.Verdict) { v.endLinkWait(r, c, verdict) }
	v.links.waiting.Add(1) // first, since the wait may end before Ask returns
	switch v.env.Config.RoundTrips.Queue.Ask(c) {
	case backlog.Wait:
	case backlog.Go:
		v.links.waiting.Add(-1)
		return true
	case backlog.Refuse:
		v.endLinkWait(r, c, backlog.Refuse)
	}
	return false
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
	return r.Ticket().BeginsWork()
}

// endLinkWait takes the verdict on a command that has waited, on any goroutine.
func (v *Vnode) endLinkWait(r *wire.Request, c *backlog.Command, verdict backlog.Verdict) {
	if verdict == backlog.Refuse {
		v.links.waiting.Add(-1)
		v.refuseForLink(r, c)
		return
	}
	v.links.granted.Store(r, c)
	var queued bool
	if r.Ticket().QueuesFairly() {
		queued = v.inbox.Resume(r)
	} else {
		queued = v.Post(func(v Turn) { v.handle(r) })
	}
	if !queued {
		v.links.dropGrant(r)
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

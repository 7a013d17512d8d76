package leading

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/services/resignation"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// Some planned events take the lead from leaders that have no part in them: a forced change makes all step down, and so does the
// stop of a voter that their majority needs. Such a leader learns of the event when it can no longer commit. So whoever plans it
// asks all members first. This file has both sides of that; package resignation has the request.

// AfterResigning has the calls within scope return on all members, and then calls act. It waits for at most patience, and no call
// begins until act has returned. A program without WhileLeading asks nobody.
func (l *Part) AfterResigning(ctx context.Context, scope resignation.Scope, patience time.Duration, act func() error) error {
	if len(l.services) == 0 {
		return act()
	}
	if deadline, limited := ctx.Deadline(); limited {
		patience = min(patience, time.Until(deadline)/2) // the rest is for act
	}
	r := resignation.Request{Scope: scope, From: l.env.Node, ID: l.requests.nextID()}
	asked := l.ask(ctx, r, patience)
	defer func() {
		r.Withdrawn = true
		r.Epoch = l.env.Rings.Ring().Epoch
		resignation.Send(l.env.Ctx, l.call, asked, r)
	}()
	return act()
}

// stopID is the ID of the request of a stop. The node's next start withdraws it. That its sender is down could not end it: a node
// that closes seems to go and come back several times.
const stopID = 0

// AskBeforeStop has the calls return whose majority needs this node.
func (l *Part) AskBeforeStop(ctx context.Context) {
	if len(l.services) > 0 {
		l.ask(ctx, resignation.Request{Scope: resignation.Scope{Stops: true}, From: l.env.Node, ID: stopID}, l.env.Tries.Grace())
	}
}

// withdrawStop tells the members that this node is back, so that they need not wait for the end of the lease.
func (l *Part) withdrawStop() {
	resignation.Send(l.env.Ctx, l.call, l.members(), resignation.Request{From: l.env.Node, ID: stopID, Withdrawn: true})
}

func (l *Part) ask(ctx context.Context, r resignation.Request, patience time.Duration) (asked []ring.NodeID) {
	return resignation.Ask(ctx, l.call, l.members(), r, patience)
}

// members returns this node, and the others that are up.
func (l *Part) members() []ring.NodeID {
	members := []ring.NodeID{l.env.Node}
	for _, other := range l.env.Transfers.Others() {
		if l.env.Config.Up(other) && l.env.Config.AskToResign != nil {
			members = append(members, other)
		}
	}
	return members
}

// call is a resignation.Call.
func (l *Part) call(ctx context.Context, member ring.NodeID, r resignation.Request) (running int, err error) {
	ctx, cancel := context.WithTimeout(ctx, l.env.WaitFor(member, resignation.CallTimeout, 2*roundtrip.Call))
	defer cancel()
	if member == l.env.Node {
		return l.Answer(ctx, r)
	}
	return l.env.Config.AskToResign(ctx, member, r)
}

// Answer takes a member's request, and returns how many of the calls that it concerns have yet to return.
func (l *Part) Answer(ctx context.Context, r resignation.Request) (running int, err error) {
	if len(l.services) == 0 {
		return 0, nil
	}
	defer l.Wake()
	if r.Withdrawn {
		if err := l.env.Rings.Fetch(ctx, r.Epoch, r.From); err != nil {
			return 0, err
		}
		l.slots.Install()
		l.requests.remove(r)
		return 0, nil
	}
	l.requests.put(r)
	standing := l.requests.standing()
	for _, d := range l.duties() {
		if !l.concerns(&r, standing, d.v) || !l.hasMajority(d.v, nil) {
			continue
		}
		if done := d.Resign(0); !done {
			running++
		}
	}
	return running, nil
}

// isRequested reports whether a standing request concerns v.
func (l *Part) isRequested(v *slot.Vnode) bool {
	standing := l.requests.standing()
	return slices.ContainsFunc(standing, func(r resignation.Request) bool { return l.concerns(&r, standing, v) })
}

// concerns reports whether r, which is among the standing requests, asks v's call to return. Two nodes that stop at once may each
// be dispensable alone, so all that are stopping count as gone.
func (l *Part) concerns(r *resignation.Request, standing []resignation.Request, v *slot.Vnode) bool {
	if !r.Covers(v.Service.Name, v.ID.Partition) {
		return false
	}
	if !r.Stops {
		return true
	}
	var stopping []ring.NodeID
	for _, other := range standing {
		if other.Stops {
			stopping = append(stopping, other.From)
		}
	}
	return !l.hasMajority(v, stopping)
}

// hasMajority reports whether most voters of v's partition are up and run its service, not counting those in without.
func (l *Part) hasMajority(v *slot.Vnode, without []ring.NodeID) bool {
	voters := v.Service.Voters(l.slots.Ring(), v.ID.Partition)
	present := 0
	for _, x := range voters {
		if !slices.Contains(without, x.Node) && l.runs(x.Node, v.Service) {
			present++
		}
	}
	return present >= ring.Majority(len(voters))
}

// canSave reports whether a call that begins now could expect to resign. A leader without a majority is about to step down, and a
// replica that is being removed hands over without waiting.
func (l *Part) canSave(v *slot.Vnode) bool {
	return v.Gate().Phase != admission.Retiring && l.hasMajority(v, nil)
}

// requests are those that stand at this node.
type requests struct {
	mu     sync.Mutex // in the lock order it comes after that of a duty
	byID   map[requestID]leased
	lastID uint64 // of this node's own
}

type requestID struct {
	from ring.NodeID
	id   uint64
}

type leased struct {
	resignation.Request
	until time.Time
}

func (s *requests) nextID() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastID++
	return s.lastID
}

func (s *requests) put(r resignation.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byID == nil {
		s.byID = make(map[requestID]leased)
	}
	s.byID[requestID{r.From, r.ID}] = leased{r, time.Now().Add(resignation.Lease)}
}

func (s *requests) remove(r resignation.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byID, requestID{r.From, r.ID})
}

// standing forgets the requests that have lapsed, and returns the others.
func (s *requests) standing() (all []resignation.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byID, func(_ requestID, r leased) bool { return time.Now().After(r.until) })
	for _, r := range s.byID {
		all = append(all, r.Request)
	}
	return all
}

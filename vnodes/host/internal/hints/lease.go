package hints

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// Before a node keeps hints for a slot it takes a hint lease: the members that are up
// durably note it as a holder, so that the owner learns of it from any of them. Leases do
// not expire; they end when the hints are delivered. Concurrent requests share one round.
//
// With one replica the hints are the only copy, so the lease is exclusive:
//
//   - a majority of the members other than the owner must note it, because a returning
//     owner asks enough members to meet every such majority;
//   - neither this node nor those members may reach the owner. It has then been silent for
//     leaseTimeout, and can tell that it may have been replaced; see doubt.go;
//   - earlier holders must hand over their hints first; see exclusive.go.

// leaseTimeout is how long the owner and the members have to answer.
const leaseTimeout = 500 * time.Millisecond

// lease is this node's lease on slots of one owner. fallbacks.mu guards it.
type lease struct {
	held      map[service.VnodeID]bool           // the leased slots; true if quorums may count their hints
	sole      map[service.VnodeID]time.Time      // those leased exclusively, and since when
	gathering map[service.VnodeID][]leaseRequest // waiting for earlier holders to hand over
	wanted    map[service.VnodeID][]leaseRequest // waiting for the next round
	running   bool                               // a round is under way
	shrunk    bool                               // the note names slots that are no longer held
	changes   int                                // how often a slot was released or requested by another node
	heard     int                                // how often the owner has asked for its hints
	told      map[ring.NodeID]uint64             // by member: the id of the note that it has
}

// leaseRequest is a caller that waits for a lease on one slot.
type leaseRequest struct {
	kind   leaseKind
	counts bool // quorums will count the hints
	done   func(error)
}

// leaseKind says what it takes to get a lease.
type leaseKind uint8

const (
	sharedLease    leaseKind = iota // the members that are up are told of it
	majorityLease                   // a majority must note it: for handed-over hints of a slot with one replica
	exclusiveLease                  // a majority must note it, nobody may reach the owner, and other holders must hand over
)

// errNoLease reports that a lease must be acquired first.
var errNoLease = errors.New("the slot has no hint lease")

// leaseOf returns the lease on owner's slots, creating an empty one if needed. fb.mu is held.
func (fb *fallbacks) leaseOf(owner ring.NodeID) *lease {
	c := fb.leases[owner]
	if c == nil {
		c = &lease{
			held: make(map[service.VnodeID]bool), sole: make(map[service.VnodeID]time.Time), gathering: make(map[service.VnodeID][]leaseRequest),
			wanted: make(map[service.VnodeID][]leaseRequest), told: make(map[ring.NodeID]uint64),
		}
		fb.leases[owner] = c
	}
	return c
}

func holdsSlot(c *lease, id service.VnodeID) bool {
	_, ok := c.held[id]
	return ok
}

// counts reports whether the lease on id lets quorums count its hints.
func (fb *fallbacks) counts(id service.VnodeID) bool {
	fb.mu.Lock()
	defer fb.mu.Unlock()
	c := fb.leases[id.Fallback]
	return c != nil && c.held[id]
}

// release gives up a slot that has no hints.
func (c *lease) release(id service.VnodeID) {
	delete(c.held, id)
	delete(c.sole, id)
	c.changes++
	c.shrunk = true
}

// requestLease acquires the lease on id and then calls w.done, once, on any goroutine.
func (fb *fallbacks) requestLease(id service.VnodeID, w leaseRequest) {
	fb.mu.Lock()
	c := fb.leaseOf(id.Fallback)
	c.wanted[id] = append(c.wanted[id], w)
	fb.mu.Unlock()
	fb.startRounds(id.Fallback)
}

// awaitLease acquires the lease for hints that another holder hands over.
func (fb *fallbacks) awaitLease(id service.VnodeID) error {
	done := make(chan error, 1)
	w := leaseRequest{done: func(err error) { done <- err }}
	if fb.Services[id.Service].Replicas(fb.Rings.Ring()) == 1 {
		w.kind = majorityLease
	} else {
		w.counts = true
	}
	fb.requestLease(id, w)
	return <-done
}

// startRounds runs lease rounds in the background until nothing is left to do, unless they run
// already.
func (fb *fallbacks) startRounds(owner ring.NodeID) {
	fb.mu.Lock()
	c := fb.leases[owner]
	if c == nil || c.running {
		fb.mu.Unlock()
		return
	}
	c.running = true
	fb.mu.Unlock()
	started := fb.Tasks.Go(func() {
		for more := true; more; {
			more = fb.round(owner, c)
		}
	})
	if started {
		return
	}
	fb.mu.Lock()
	wanted := c.wanted
	c.wanted = make(map[service.VnodeID][]leaseRequest)
	c.running = false
	fb.mu.Unlock()
	for _, wants := range wanted {
		answerRequests(wants, wire.Errorf(wire.ShuttingDown, "the node is stopping"))
	}
}

func answerRequests(wants []leaseRequest, err error) {
	for _, w := range wants {
		w.done(err)
	}
}

// round publishes all held and wanted slots and answers the requests; false if there was
// nothing to do.
func (fb *fallbacks) round(owner ring.NodeID, c *lease) (more bool) {
	fb.mu.Lock()
	if len(c.wanted) == 0 && !c.shrunk {
		c.running = false
		fb.mu.Unlock()
		return false
	}
	batch := c.wanted
	heard := c.heard
	changes := c.changes
	c.wanted = make(map[service.VnodeID][]leaseRequest)
	c.shrunk = false
	named := maps.Clone(c.held)
	sole := false
	for id, wants := range batch {
		named[id] = named[id] || slices.ContainsFunc(wants, func(w leaseRequest) bool { return w.counts })
		sole = sole || slices.ContainsFunc(wants, func(w leaseRequest) bool { return w.kind == exclusiveLease })
	}
	fb.mu.Unlock()

	said, err := fb.publish(owner, c, named, sole)
	if len(batch) > 0 && err != nil {
		fb.Log.Warn("hint lease not recorded", "for", owner, "err", err)
	}
	need := ring.Majority(fb.othersOf(owner))
	verdict := func(w leaseRequest) error {
		switch {
		case err != nil:
			return err
		case w.kind == exclusiveLease && said.up:
			return wire.Errorf(wire.OwnerUp, "node %s can be reached: nobody stands in for it", owner)
		case w.kind != sharedLease && said.noted < need:
			return wire.Errorf(wire.Unavailable, "node %s is down, and only %d of %d members could note that this one stands in for it", owner, said.noted, need)
		}
		return nil
	}
	fb.mu.Lock()
	said.up = said.up || c.heard != heard
	for id, wants := range batch {
		if slices.ContainsFunc(wants, func(w leaseRequest) bool { return verdict(w) == nil }) {
			c.held[id] = named[id]
		} else {
			c.shrunk = true
		}
	}
	fb.mu.Unlock()
	for id, wants := range batch {
		var alone []leaseRequest
		for _, w := range wants {
			if err := verdict(w); err != nil || w.kind != exclusiveLease {
				w.done(err)
				continue
			}
			alone = append(alone, w)
		}
		if len(alone) > 0 {
			fb.becomeExclusive(id, c, changes, fb.otherHolders(id, said.notes), alone)
		}
	}
	return true
}

// leaseAnswers is the members' answers to a round.
type leaseAnswers struct {
	noted int                           // how many have noted it, this node included
	up    bool                          // somebody can reach the owner
	notes map[ring.NodeID][]*holderNote // the known notes about the owner, by holder
}

func (s *leaseAnswers) add(notes map[ring.NodeID]*holderNote) {
	for holder, n := range notes {
		s.notes[holder] = append(s.notes[holder], n)
	}
}

// publish records the leased slots here, then with the members that are up. With sole it also
// asks whether they reach the owner, and which other holders they know.
func (fb *fallbacks) publish(owner ring.NodeID, c *lease, slots map[service.VnodeID]bool, sole bool) (said leaseAnswers, err error) {
	id, err := fb.Clock.Now()
	if err != nil {
		return said, err
	}
	n := &holderNote{
		Life: fb.Journal.Life(), ID: id, Epoch: fb.Rings.Ring().Epoch,
		Slots: make(map[string][]ring.Partition), Counted: make(map[string][]ring.Partition),
	}
	for s, counts := range slots {
		name := fb.Services[s.Service].Name
		n.Slots[name] = append(n.Slots[name], s.Partition)
		if counts {
			n.Counted[name] = append(n.Counted[name], s.Partition)
		}
	}
	idle := fb.idleLease(owner)
	maps.Copy(n.Slots, idle.Slots)
	maps.Copy(n.Counted, idle.Counted)
	if len(n.Slots) > 0 {
		err = fb.holders.put(owner, fb.Node, n)
	} else {
		err = fb.holders.drop(owner, fb.Node, n) // members that miss this find out by asking
	}
	if err != nil {
		return said, err
	}
	said = leaseAnswers{notes: make(map[ring.NodeID][]*holderNote)}
	said.add(fb.holders.of(owner))
	if !fb.holders.isNewcomer() {
		said.noted = 1
	}
	open := &leaseMessage{Owner: owner, Holder: fb.Node, Note: n, Sole: sole}
	ctx, cancel := context.WithTimeout(fb.Ctx, 2*fb.Wait(leaseTimeout, roundtrip.Stream))
	defer cancel()
	var mu sync.Mutex
	var asked sync.WaitGroup
	for _, node := range fb.Transfers.Others() {
		if node == owner && !sole || node != owner && !fb.Config.Up(node) {
			continue
		}
		asked.Go(func() {
			known, err := announceLease(ctx, fb.Env, node, open)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil && node != owner:
				said.noted++
				said.add(known)
				fb.noteTold(c, node, n.ID)
			case err == nil, env.AsError(err).Code == wire.OwnerUp:
				said.up = true
			default:
				fb.Log.Debug("hint lease not announced", "peer", node, "for", owner, "err", err)
			}
		})
	}
	asked.Wait()
	return said, nil
}

// idleLease returns the part of this node's lease on owner's slots that names idle services. Their hints
// are not open, so it stays as it is.
func (fb *fallbacks) idleLease(owner ring.NodeID) (idle holderNote) {
	if n := fb.holders.note(owner, fb.Node); n != nil {
		notIdle := func(name string, _ []ring.Partition) bool { return !fb.IsIdle(name) }
		idle.Slots = maps.Clone(n.Slots)
		idle.Counted = maps.Clone(n.Counted)
		maps.DeleteFunc(idle.Slots, notIdle)
		maps.DeleteFunc(idle.Counted, notIdle)
	}
	return idle
}

func (fb *fallbacks) noteTold(c *lease, node ring.NodeID, id uint64) {
	fb.mu.Lock()
	defer fb.mu.Unlock()
	c.told[node] = max(c.told[node], id)
}

// othersOf counts the members besides owner.
func (fb *fallbacks) othersOf(owner ring.NodeID) int {
	n := 1 // this node
	for _, node := range fb.Transfers.Others() {
		if node != owner {
			n++
		}
	}
	return n
}

// heardFrom records that owner has asked for its hints, which fails an exclusive lease that is
// being acquired.
func (fb *fallbacks) heardFrom(owner ring.NodeID) {
	fb.mu.Lock()
	defer fb.mu.Unlock()
	if c := fb.leases[owner]; c != nil {
		c.heard++
	}
}

// republish publishes the leases that an earlier run has left.
func (fb *fallbacks) republish() {
	fb.mu.Lock()
	owners := slices.Collect(maps.Keys(fb.leases))
	for _, c := range fb.leases {
		c.shrunk = true
	}
	fb.mu.Unlock()
	for _, owner := range owners {
		fb.startRounds(owner)
	}
}

// maintainLease releases slots that have no hints, and informs members that were down during
// the last round.
func (fb *fallbacks) maintainLease(owner ring.NodeID) {
	n := fb.holders.note(owner, fb.Node)
	if n == nil {
		return
	}
	fb.mu.Lock()
	c := fb.leaseOf(owner)
	if c.running {
		fb.mu.Unlock()
		return
	}
	for id := range c.held {
		if fb.hints[id] == nil && c.gathering[id] == nil {
			c.release(id)
		}
	}
	if len(c.held) == 0 && len(fb.idleLease(owner).Slots) == 0 {
		c.shrunk = true // also when an earlier run of this node has left the note
	}
	shrunk := c.shrunk
	told := maps.Clone(c.told)
	fb.mu.Unlock()
	if shrunk {
		fb.startRounds(owner)
		return
	}
	for _, node := range fb.Transfers.Others() {
		if node == owner || told[node] >= n.ID || !fb.Config.Up(node) {
			continue
		}
		ctx, cancel := context.WithTimeout(fb.Ctx, fb.Wait(leaseTimeout, roundtrip.Stream))
		if _, err := announceLease(ctx, fb.Env, node, &leaseMessage{Owner: owner, Holder: fb.Node, Note: n}); err == nil {
			fb.noteTold(c, node, n.ID)
		}
		cancel()
	}
}

package hints

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/clock"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// wait is the state of a slot that does not answer because hints for it may exist.
type wait struct {
	since uint64 // the doubt that caused it: earlier answers do not count; 0 if it does not wait
	begun time.Time
	up    int    // members that were up before this node was away
	all   bool   // enough members must answer to meet every majority, not just those that were up
	held  bool   // a reachable member has hints
	why   string // why the hints cannot arrive
}

// waitGrace is how long requests are held before they fail because hints are unreachable.
// Members that start together find each other in that time.
const waitGrace = time.Second

// waiter is the owner's side of hinted handoff: it keeps slots from answering until
// the hints that other nodes hold for them have arrived.
type waiter struct {
	*env.Env
	slots   *slot.Table
	holders *holders
	polled  func()
	asking  chan struct{} // wakes run

	mu     sync.Mutex // taken before the slot table's lock
	waits  map[service.VnodeID]wait
	doubts uint64 // how often slots have begun to wait

	beatMu   system.LongLock // held during beat
	started  time.Time
	beaten   atomic.Int64 // the last heartbeat, in nanoseconds since started
	upBefore atomic.Int32 // other members that were up then
}

// setWait sets the wait of a slot, and tells the slot table. mu is held.
func (hw *waiter) setWait(id service.VnodeID, w wait) {
	if w.since == 0 {
		delete(hw.waits, id)
	} else {
		hw.waits[id] = w
	}
	hw.slots.Update(id, func(s *slot.State) {
		s.Waits = w.since != 0
		s.Why = w.why
	})
}

// waitOf returns the wait of a slot; the zero value if it has none.
func (hw *waiter) waitOf(id service.VnodeID) wait {
	hw.mu.Lock()
	defer hw.mu.Unlock()
	return hw.waits[id]
}

// Checking reports whether a slot that waits only checks if there are hints, which takes one round trip.
func (hw *waiter) Checking(id service.VnodeID) bool {
	w := hw.waitOf(id)
	return !w.all && !w.held && w.why == ""
}

// SinceRestart reports whether a slot has waited since the node's start, for hints that can arrive.
func (hw *waiter) SinceRestart(id service.VnodeID) bool {
	w := hw.waitOf(id)
	return w.all && w.why == ""
}

// WaitAfterRestart makes all of this node's slots wait for hints. It is called once, before the first ring is
// installed. After a resize the node has not been away, and only slots with one replica wait: it may have been paused.
func (hw *waiter) WaitAfterRestart(r *ring.Ring, resized bool) {
	hw.mu.Lock()
	defer hw.mu.Unlock()
	hw.doubts++
	for _, svc := range hw.Services {
		for p := range ring.Partition(r.Q()) {
			if svc.PlacedOn(r, p, hw.Node) && (!resized || svc.ReadsOneSlot(r)) {
				hw.setWait(svc.Slot(p), wait{since: hw.doubts, begun: time.Now(), all: true})
			}
		}
	}
	hw.AskAgain()
}

// WaitAsSuccessor makes a slot that is new here wait for the hints kept for its previous
// owners. With several replicas that is not needed: the others have those writes.
func (hw *waiter) WaitAsSuccessor(svc *service.Service, r *ring.Ring, p ring.Partition) {
	if svc.Replicas(r) != 1 || hw.holders.ofOthers(hw.Node, svc.Name, p) == "" {
		return
	}
	id := svc.Slot(p)
	hw.mu.Lock()
	defer hw.mu.Unlock()
	if !hw.slots.State(id).Waits {
		hw.doubts++
		hw.setWait(id, wait{since: hw.doubts, begun: time.Now()})
		hw.AskAgain()
	}
}

// Awaited reports whether a slot with one replica that s moves has been waiting for hints
// since the restart, and whether some are known to exist.
func (hw *waiter) Awaited(s *journal.Session) (waits, held bool) {
	services := hw.Involved(s, hw.slots.Ring())
	for _, svc := range services {
		if w := hw.waitOf(svc.Slot(s.Partition)); w.all && svc.Replicas(hw.slots.Ring()) == 1 {
			waits = true
			held = held || w.held || w.why != ""
		}
	}
	return waits, held
}

// AskAgain polls the members now.
func (hw *waiter) AskAgain() {
	system.Wake(hw.asking)
}

// run polls the members whenever slots wait, until Close.
func (hw *waiter) run() {
	var c *census
	var retry <-chan time.Time // nil while no slot waits
	for {
		select {
		case <-hw.asking:
		case <-retry:
		case <-hw.Ctx.Done():
			return
		}
		if retry == nil {
			c = newCensus()
		}
		retry = nil
		waiting := hw.poll(c)
		if waiting {
			retry = time.After(tick / 2)
		}
		hw.polled()
	}
}

// census is the members' answers about hints for this node.
type census struct {
	since  uint64                   // the newest doubt when they were asked
	asked  []ring.NodeID            // the other members
	said   map[ring.NodeID]holdings // their last answers
	silent map[ring.NodeID]struct{} // who has not answered the last question
}

func newCensus() *census { return &census{said: make(map[ring.NodeID]holdings)} }

// Pending asks all members once. What it returns reports whether one of them has hints to deliver to a slot here.
func (hw *waiter) Pending() func(service string, p ring.Partition) bool {
	c := newCensus()
	hw.ask(c)
	return c.held
}

// held reports whether a member that answers has hints for the slot, which it can read.
func (c *census) held(service string, p ring.Partition) bool {
	for node, known := range c.said {
		if _, silent := c.silent[node]; silent {
			continue
		}
		if held, damaged := known.holds(service, p); held && !damaged {
			return true
		}
	}
	return false
}

// poll asks all members once and releases the slots that expect no hints. It reports whether
// any still waits.
func (hw *waiter) poll(c *census) (more bool) {
	hw.mu.Lock()
	more = len(hw.waits) > 0
	c.since = hw.doubts
	hw.mu.Unlock()
	if !more {
		return false
	}
	epoch := hw.ask(c)
	ctx, cancel := context.WithTimeout(hw.Ctx, hw.Wait(time.Second, roundtrip.Call))
	if err := hw.slots.Fetch(ctx, epoch); err != nil { // a slot may have gone to another node meanwhile
		hw.Log.Debug("the others' ring not fetched", "epoch", epoch, "err", err)
	}
	cancel()
	return hw.release(c)
}

// ask asks all members. It returns the newest epoch heard of.
func (hw *waiter) ask(c *census) (newest ring.Epoch) {
	before := c.silent
	c.silent = make(map[ring.NodeID]struct{})
	var mu sync.Mutex
	var asked sync.WaitGroup
	c.asked = hw.Transfers.Others()
	for _, node := range c.asked {
		limit := time.Second
		if _, silent := before[node]; silent {
			limit /= 4 // do not delay the poll for a silent member
		}
		asked.Go(func() {
			ctx, cancel := context.WithTimeout(hw.Ctx, hw.WaitFor(node, limit, roundtrip.Stream))
			defer cancel()
			known, epoch, err := askHoldings(ctx, hw.Env, node, hw.Node)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				c.silent[node] = struct{}{}
				return
			}
			c.said[node] = known
			newest = max(newest, epoch)
		})
	}
	asked.Wait()
	return newest
}

// release lets the slots answer for which no hints are to come, and reports
// whether any still waits.
func (hw *waiter) release(c *census) (more bool) {
	hw.mu.Lock()
	var changed []service.VnodeID
	for id, w := range hw.waits {
		why, waits := hw.hintsToCome(id, w, c)
		if !waits || why != w.why {
			changed = append(changed, id)
		}
		w.why = why
		w.held = c.held(hw.Services[id.Service].Name, id.Partition)
		if !waits {
			w = wait{}
		}
		hw.setWait(id, w)
		more = more || waits
	}
	hw.mu.Unlock()
	for _, id := range changed {
		hw.slots.RefreshGate(hw.Services[id.Service], id.Partition)
	}
	return more
}

// hintsToCome reports whether the slot must keep waiting, and if the hints cannot arrive, why.
// With several replicas the reachable hints suffice, and none if the disk has no room for them. With
// one, a holder may have the newest version of any key, so the slot must not answer without it.
func (hw *waiter) hintsToCome(id service.VnodeID, w wait, c *census) (why string, waits bool) {
	svc := hw.Services[id.Service]
	if c.held(svc.Name, id.Partition) && (svc.ReadsOneSlot(hw.slots.Ring()) || !hw.DiskFull()) {
		return "", true
	}
	stale := c.since < w.since // they are asked again before the slot answers
	waited := time.Since(w.begun)
	former := hw.holders.ofOthers(hw.Node, svc.Name, id.Partition)
	switch {
	case !svc.ReadsOneSlot(hw.slots.Ring()):
		return "", stale
	case hw.Config.AcceptLoss: // an unreachable holder may keep raising doubts
		return "", (stale || former != "") && waited < hw.Wait(waitGrace, 2*roundtrip.Stream)
	case former != "" && waited < hw.Wait(waitGrace, 2*roundtrip.Stream):
		return "", true
	case former != "":
		return fmt.Sprintf("node %s has taken writes for partition %d, and they are not here yet%s", former, id.Partition, lossHint), true
	}
	why = hw.missed(svc, id.Partition, w, c)
	if why == "" {
		return "", stale || hw.Stamps.SoleLead() > clock.MaxAhead && waited < 2*clock.FallbackLead // see clock.Stamper
	}
	if waited < hw.Wait(waitGrace, 2*roundtrip.Stream) {
		why = ""
	}
	return why, true
}

// missed explains why hints for a slot with one replica may be out of reach; empty if none are
// known and enough members have answered.
func (hw *waiter) missed(svc *service.Service, p ring.Partition, w wait, c *census) string {
	for node, known := range c.said {
		held, damaged := known.holds(svc.Name, p)
		_, silent := c.silent[node]
		switch {
		case held && silent:
			return unreachable(node, p)
		case held && slices.Contains(known.Idle, svc.Name):
			return fmt.Sprintf("node %s has taken writes for partition %d and does not run service %s now: restart it with the service", node, p, svc.Name)
		case held && damaged:
			return fmt.Sprintf("node %s has taken writes for partition %d and can no longer read them all: start it with --accept-loss to do without those", node, p)
		}
		for holder, n := range known.Notes {
			_, silent := c.silent[holder]
			_, said := c.said[holder]
			left := n.Epoch <= hw.slots.Ring().Epoch && holder != hw.Node && !slices.Contains(c.asked, holder)
			if holder != node && (silent || !said) && !left && slices.Contains(n.Slots[svc.Name], p) {
				return unreachable(holder, p)
			}
		}
	}
	others := len(c.asked)
	need := others - ring.Majority(others) + 1 // meets every majority that may have noted a holder
	if !w.all {
		need = min(need, w.up)
	}
	got := others - len(c.silent)
	for node, known := range c.said {
		if _, silent := c.silent[node]; known.Newcomer && !silent {
			got--
		}
	}
	if others > 0 && got < need {
		return fmt.Sprintf("%d of the other %d members must say whether they hold writes for partition %d, and %d can be reached%s", need, others, p, got, lossHint)
	}
	return ""
}

const lossHint = ": start them, or start this node with --accept-loss to do without what they may hold"

func unreachable(node ring.NodeID, p ring.Partition) string {
	return fmt.Sprintf("node %s has taken writes for partition %d and cannot be reached: start it, or start this one with --accept-loss to do without them", node, p)
}

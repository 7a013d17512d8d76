package permits

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
)

// The records enforce the limits only if every running try has one. That is in doubt when the home is new, because tries may
// run under the protocol of release 9, and after it may have lost records. The keeper then grants nothing until each such try
// has had its record claimed, or has been interrupted. The head, one record of the home, keeps that wait through changes of leader.
//
// A keeper that finds no head cannot tell a new home from one that has lost everything. It assumes both, unless a node that has
// seen the home's birth says otherwise: see witness.go.

const (
	// olderLeaseTime is how long a try can run under the protocol of release 9, once most members have stopped speaking that.
	// Its keeper then has no majority, and its leases count from the last one that it had.
	olderLeaseTime = 15 * time.Second
	// olderSlotTime is the same for the slots of a rate.
	olderSlotTime = 5 * time.Second
)

// doubt says why tries may run without a record.
type doubt string

const (
	noDoubt  doubt = "none"
	upgraded doubt = "upgrade" // the home is new, and the cluster is not
	empty    doubt = "empty"   // the home was found without a head
	lost     doubt = "loss"
	closed   doubt = "closed" // the home is about to be removed, and tries will run under the protocol of release 9
)

// head is the stored state of the latest doubt. The zero value stands for a home without one.
type head struct {
	Doubt     doubt         `json:"doubt"`
	Confirmed []ring.NodeID `json:"confirmed,omitempty"` // the members that have sent a command, until they are more than half
	Since     time.Time     `json:"since,omitzero"`      // when the wait began, in the cluster's time; zero until they are
	Settled   []ring.NodeID `json:"settled,omitempty"`   // the members that have said so
	Removed   int           `json:"removed,omitempty"`   // Config.Removed at the last command
}

// end ends a wait.
func (h *head) end(next doubt) { *h = head{Doubt: next, Removed: h.Removed} }

func (h *head) awaitsMembers() bool {
	return h.Doubt != noDoubt && h.Doubt != closed && h.Since.IsZero()
}

// refuses reports whether a keeper of release 9 may be at work. That knows of no lease from here, so none may be extended.
func (h *head) refuses() bool { return h.Doubt == closed || h.awaitsMembers() }

// updateHead takes what a request says about the doubt. Any request confirms that its node has left the protocol of release 9.
func (k *keeper) updateHead(tx store, r *request) {
	h := &k.head
	removed := k.cfg.Removed()
	changed := h.Doubt == ""
	if changed {
		*h = head{Doubt: empty, Removed: removed}
	}
	if removed > h.Removed {
		if removed >= h.Removed+2 { // a partition with several replicas keeps all its writes without any one of them
			k.takeGreeting(tx, &greeting{Loss: true})
		}
		h.Removed = removed
		changed = true
	}
	if r.Greeting != nil {
		k.takeGreeting(tx, r.Greeting)
		k.noteSettled(r)
		changed = true
	}
	if h.awaitsMembers() && !slices.Contains(h.Confirmed, r.From) {
		h.Confirmed = append(h.Confirmed, r.From)
		changed = true
	}
	if h.awaitsMembers() && 2*len(k.membersBesides(h.Confirmed)) < len(k.cfg.Others())+1 {
		k.beginWait(tx)
		changed = true
	}
	if changed {
		putJSON(tx, []byte{headTag}, h)
	}
}

func (k *keeper) takeGreeting(tx store, g *greeting) {
	h := &k.head
	switch {
	case g.Close, h.Doubt == closed:
		h.end(closed)
	case g.Unused && h.Doubt == empty:
		h.end(noDoubt)
	case g.Loss && h.awaitsMembers():
		h.Doubt = lost
	case g.Loss:
		h.Doubt = lost
		k.beginWait(tx)
	case g.Young && h.Doubt == empty:
		h.Doubt = upgraded
	}
}

// noteSettled ends the wait of an upgrade as soon as every try has a record.
func (k *keeper) noteSettled(r *request) {
	h := &k.head
	if h.Doubt != empty && h.Doubt != upgraded {
		h.Settled = nil
		return
	}
	if r.Greeting.Settled && !slices.Contains(h.Settled, r.From) {
		h.Settled = append(h.Settled, r.From)
	}
	if h.Doubt == upgraded && len(k.membersBesides(h.Settled)) == 0 {
		h.end(noDoubt)
		k.slotsFrom = k.Now().Add(maxLead + catchUp)
	}
}

func (k *keeper) beginWait(tx store) {
	k.head.Confirmed = nil
	k.head.Since = tx.Now()
	k.doubted = time.Now()
}

func (k *keeper) membersBesides(some []ring.NodeID) []ring.NodeID {
	return slices.DeleteFunc(append(k.cfg.Others(), k.cfg.Self), func(node ring.NodeID) bool { return slices.Contains(some, node) })
}

// askForGreetings nudges the members whose confirmation is missing. It returns how long to wait before the next call.
func (k *keeper) askForGreetings() time.Duration {
	if !k.head.awaitsMembers() {
		return never
	}
	if time.Since(k.greeted) >= nudgeTime {
		k.greeted = time.Now()
		for _, node := range k.membersBesides(k.head.Confirmed) {
			k.workers.Go(func() { _ = k.send(node, nil) }) // it is repeated
		}
	}
	return nudgeTime
}

// waitOf returns for how much longer a task gets no permit.
func (k *keeper) waitOf(b *book) time.Duration {
	if k.head.Doubt == noDoubt && !k.witness.knowsOfLoss() {
		return 0
	}
	for _, to := range b.links {
		if to.account.rule.AtOnce > 0 {
			return k.wait(b.longest)
		}
	}
	switch {
	case k.head.refuses():
		return never
	case k.head.Doubt == noDoubt, k.head.Doubt == lost, len(k.cfg.Others()) == 0: // no other keeper gives slots
		return 0
	}
	return max(k.cfg.Stretch(olderSlotTime)-time.Since(k.doubted), 0)
}

// wait is waitOf for a task with a Limit.AtOnce, whose tries have at most that lease.
func (k *keeper) wait(longest time.Duration) time.Duration {
	switch {
	case k.witness.knowsOfLoss(), k.head.refuses():
		return never
	case k.head.Doubt == noDoubt:
		return 0
	case k.head.Doubt == upgraded:
		longest = k.cfg.Stretch(olderLeaseTime)
	}
	return max(longest-time.Since(k.doubted), 0)
}

// Wait says why this node, if it is the keeper, grants no permits; empty if it does.
func (b *Broker) Wait() string {
	k := b.keeper.Load()
	if k == nil {
		return ""
	}
	longest := new(Rule).longestLease(b.cfg.Replicas())
	for _, rule := range b.Declared() {
		longest = max(longest, rule.longestLease(Enough))
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	wait := k.wait(longest)
	if wait == 0 || k.head.Doubt == closed {
		return ""
	}
	why := "the records of their permits may have been lost"
	if k.head.Doubt == upgraded {
		why = "the cluster has just begun to store their permits"
	}
	until := fmt.Sprintf("That takes up to %v more, and needs no action", wait.Round(time.Second))
	if wait == never {
		until = "That begins when more than half of the members are up"
	}
	return "tasks with a Limit wait, because " + why + ": first each running try must be counted again, or have ended. " + until
}

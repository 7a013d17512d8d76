package repair

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// Loss describes a slot that waits, because too many replicas of its partition have lost their records.
type Loss struct {
	ID        string         `json:"id"` // for AcceptLosses; another one is drawn when Lost changes, and at each start
	Service   string         `json:"service"`
	Partition ring.Partition `json:"partition"`
	Lost      []ring.NodeID  `json:"lost"` // the voters without their records, sorted
}

// losses decides when a slot that has lost records, or has older ones, may be filled from the other replicas.
//
// A majority of the voters has acknowledged each write. So the voters that still have their records surely have all writes
// only if they outnumber those that a majority can leave out: two of three, or one of two. With fewer, a fill would turn a
// volume that is merely not mounted into "not found". The slot then changes nothing and waits, either for the records to
// return, or for an operator to accept the loss. Meanwhile it is slot.State.Unproven.
//
// A replica in which only some records are damaged counts as having its records, as long as another has no damage. It
// salvages the rest and passes them on, so flipped bits in two replicas heal without an operator.
//
// An acceptance names the voters whose records the operator has given up, and all others must still have theirs. It is kept
// only in memory. So it cannot cover a later loss, and leaves nothing that an older release could misread. A node that
// restarts before its fill has ended asks again.
type losses struct {
	*env.Env
	slots *slot.Table
	born  time.Time

	mu      sync.Mutex // guards the maps and their values; it is taken before the slot table's lock
	open    map[service.VnodeID]*openLoss
	holders map[service.VnodeID]bool // see hold
}

// openLoss is what is known of a slot that has lost records, until it is filled.
type openLoss struct {
	id       string        // as in Loss; empty unless the slot waits for an operator
	lost     []ring.NodeID // as in Loss
	accepted []ring.NodeID // the voters whose records an operator has given up

	// Of the last survey; see acceptIfForced.
	surveyed *ring.Ring
	lacking  []ring.NodeID // as lost, but also while some voters do not answer
}

var errTooFewReplicas = errors.New("too few other replicas have their records")

// begin notes that a slot has lost records.
func (ls *losses) begin(id service.VnodeID) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.open[id] == nil {
		ls.open[id] = new(openLoss)
		ls.hold(id, true)
		ls.setUnproven(id, true)
	}
}

// end forgets the loss of a slot that is complete, or gone from this node.
func (ls *losses) end(id service.VnodeID) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	delete(ls.open, id)
	ls.hold(id, false)
	ls.setUnproven(id, false)
}

// hold notes whether a slot may need this node's volume back; see env.Env.HoldFolder. mu is held.
//
// A slot holds the folder until its first survey, and then while too few voters have their records and another is known to
// lack them. A sole replica holds it only on a lone node, or the replicated slots on a replaced volume would not heal by
// themselves.
//
// A voter that is down holds it only during env.DiscoveryTime after this node's start. If that voter has lost its volume
// too, it finds this node's slot incomplete when it starts, and holds its own folder.
func (ls *losses) hold(id service.VnodeID, holds bool) {
	if holds {
		ls.holders[id] = true
	} else {
		delete(ls.holders, id)
	}
	ls.HoldFolder(len(ls.holders) > 0)
}

func (ls *losses) setUnproven(id service.VnodeID, to bool) {
	changed := false
	ls.slots.Update(id, func(s *slot.State) {
		changed = s.Unproven != to
		s.Unproven = to
	})
	if changed {
		ls.slots.RefreshGate(ls.Services[id.Service], id.Partition)
	}
}

// others returns the other voters of a slot's partition.
func (ls *losses) others(id service.VnodeID) (others []ring.NodeID, voters int) {
	all := ls.Services[id.Service].Voters(ls.slots.Ring(), id.Partition)
	for _, x := range all {
		if x.Node != ls.Node {
			others = append(others, x.Node)
		}
	}
	return others, len(all)
}

// holdings says what each of the other voters has. One that is not listed has not answered.
type holdings map[ring.NodeID]transfer.Holding

// lower notes an answer, unless an earlier one was worse.
func (h holdings) lower(node ring.NodeID, to transfer.Holding) {
	if h[node] == "" || h[node] == transfer.HoldsAll || to == transfer.HoldsLess {
		h[node] = to
	}
}

// suffice reports whether a slot may be filled, given what the other voters hold: either enough of them have their records, or
// an operator has accepted the loss of all that do not.
func (ls *losses) suffice(id service.VnodeID, held holdings) bool {
	others, voters := ls.others(id)
	rest := slices.DeleteFunc(slices.Clone(others), func(node ring.NodeID) bool { return held[node] == transfer.HoldsAll })
	whole := len(others) - len(rest)
	flawed := 0
	for _, node := range rest {
		if held[node] == transfer.HoldsFlawed {
			flawed++
		}
	}
	if len(others) < voters && ls.slots.State(id).Flawed {
		flawed++
	}
	if whole > 0 && whole+flawed > voters-ring.Majority(voters) {
		return true
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	x := ls.open[id]
	if x == nil || x.accepted == nil {
		return false
	}
	return !slices.ContainsFunc(rest, func(node ring.NodeID) bool { return !slices.Contains(x.accepted, node) })
}

// permit returns nil if the fill of a slot may begin. The fill must check suffice again, with the replicas that it has read.
func (ls *losses) permit(ctx context.Context, id service.VnodeID) error {
	ls.begin(id)
	err := ls.survey(ctx, id)
	if err == nil {
		err = ls.CheckFolder()
	}
	ls.setUnproven(id, err != nil)
	return err
}

// survey asks the other voters whether they have their records, and returns nil if enough do. If all have answered and too
// few do, the slot waits for an operator.
func (ls *losses) survey(ctx context.Context, id service.VnodeID) error {
	r := ls.slots.Ring()
	ls.acceptIfForced(id, r)
	others, _ := ls.others(id)
	held := make(holdings)
	lost := []ring.NodeID{ls.Node}
	var silent error
	for _, node := range others {
		holding, err := transfer.AskHolding(ctx, ls.slots, ls.Services[id.Service], id.Partition, node)
		if err != nil {
			silent = fmt.Errorf("%w: %s: %w", errTooFewReplicas, node, err)
			continue
		}
		held[node] = holding
		if holding != transfer.HoldsAll {
			lost = append(lost, node)
		}
	}
	enough := ls.suffice(id, held)
	slices.Sort(lost)
	ls.noteSurvey(id, r, lost, enough, silent == nil)
	if enough {
		return nil
	}
	return cmp.Or(silent, errTooFewReplicas)
}

// acceptIfForced accepts the loss that the last survey has found, if an operator has removed one of the voters by force
// since. The plan of that removal has counted those replicas as lost.
func (ls *losses) acceptIfForced(id service.VnodeID, r *ring.Ring) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	x, p := ls.open[id], id.Partition
	if x == nil || x.surveyed == nil || r.Assignments[p].Forced <= x.surveyed.Gen(p) {
		return
	}
	removed := func(voter ring.Replica) bool { return r.Place(p, voter.Node) < 0 }
	if slices.ContainsFunc(ls.Services[id.Service].Voters(x.surveyed, p), removed) {
		*x = openLoss{accepted: x.lacking}
	}
}

// noteSurvey notes which voters lack their records under the ring r, and whether the slot therefore waits for an operator.
func (ls *losses) noteSurvey(id service.VnodeID, r *ring.Ring, lost []ring.NodeID, enough, allAnswered bool) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	x := ls.open[id]
	if x == nil {
		return
	}
	starting := time.Since(ls.born) <= env.DiscoveryTime
	mayLackOthers := len(lost) > 1 || starting && !allAnswered
	ls.hold(id, !enough && (mayLackOthers || ls.Transfers.Alone()))
	if !starting { // until then r may lack a removal from before the loss
		x.surveyed = r
		x.lacking = lost
	}
	if enough || !allAnswered {
		lost = nil
	}
	if slices.Equal(x.lost, lost) {
		return
	}
	x.lost = lost
	x.id = ""
	if lost != nil {
		x.id = rand.Text()
		ls.Log.Error("too many replicas have lost their records: the partition waits for them, or for ringcore cluster accept-loss",
			"service", ls.Services[id.Service].Name, "partition", id.Partition, "nodes", lost)
	}
}

// Losses lists the slots that wait for an operator.
func (ls *losses) Losses() (all []Loss) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for id, x := range ls.open {
		if x.id != "" {
			all = append(all, Loss{ID: x.id, Service: ls.Services[id.Service].Name, Partition: id.Partition, Lost: x.lost})
		}
	}
	slices.SortFunc(all, func(a, b Loss) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Partition, b.Partition))
	})
	return all
}

// AcceptLosses lets slots go on without the lost records. It skips an ID in seen whose loss has changed since.
func (ls *losses) AcceptLosses(seen []string) {
	ids := make(map[string]bool)
	for _, id := range seen {
		ids[id] = true
	}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for id, x := range ls.open {
		if x.id != "" && ids[x.id] {
			ls.Log.Warn("loss accepted", "service", ls.Services[id.Service].Name, "partition", id.Partition, "nodes", x.lost)
			*x = openLoss{accepted: x.lost}
			ls.ReleaseFolder()
			ls.NoteLoss(id, "an operator has accepted a loss")
		}
	}
}

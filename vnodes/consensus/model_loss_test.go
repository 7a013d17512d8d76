package consensus

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringcore/ringcore/metadata/ring"
)

// The other models lose no more than a majority can make up for. This one goes beyond that: it tries every way in which
// voters can lose their logs or their records, after a write that a bare majority has applied.

// fate is what a voter finds when it restarts.
type fate int

const (
	keepsAll fate = iota
	losesLog
	losesRecords // and its log
	fates
)

const (
	lackingVotes mutant = "a replica without its log and its records votes"
	mergesNever  mutant = "an election with too few logs merges no records"
	mergesAlone  mutant = "only the candidate merges the records"
)

// disaster is one case of the model. The first majority of its voters has the write.
type disaster struct {
	fates    []fate
	accepted bool // an operator has accepted the loss
	earlier  bool // the voters that keep all run release 8, and neither merge nor ask for that
}

func disasters(voters int) []disaster {
	all := []disaster{{}, {accepted: true}, {earlier: true}}
	for range voters {
		var longer []disaster
		for _, x := range all {
			for f := range fates {
				longer = append(longer, disaster{append(slices.Clone(x.fates), f), x.accepted, x.earlier})
			}
		}
		all = longer
	}
	return all
}

// waits is the host's rule: the voters with their records do not outnumber those that a majority can leave out.
func (x disaster) waits() bool {
	have := len(slices.DeleteFunc(slices.Clone(x.fates), func(f fate) bool { return f == losesRecords }))
	return !x.accepted && have <= len(x.fates)-ring.Majority(len(x.fates))
}

// strike returns the world after the restart, and the newest records that are left in it.
func (x disaster) strike(m mutant) (w *world, left uint64) {
	w = newLedWorld(len(x.fates), 0)
	majority := ring.Majority(len(x.fates))
	for _, n := range w.nodes[majority:] {
		n.crash()
	}
	w.run(step{increment, a, 0}, step{retry, a, 0})
	for i := range majority {
		w.run(step{apply, i, 0})
	}
	w.anew = true
	clear(w.votes)
	for i, n := range w.nodes {
		switch x.fates[i] {
		case keepsAll:
			n.start()
		case losesLog:
			n.replace(State{HardState: HardState{Memory: Lost}}, n.records)
		default:
			n.replace(State{HardState: HardState{Memory: Lost}}, 0)
			n.r.LacksRecords = x.waits() && m != lackingVotes
		}
		n.r.KeepsRecords = m != mergesNever && !(x.earlier && x.fates[i] == keepsAll)
		left = max(left, n.records)
	}
	return w, left
}

// run lets the group recover, at first by random steps. A partition that waits must elect nobody. Any other must elect a
// leader, and whoever leads must have the newest write that is left.
func (x disaster) run(m mutant, seed uint64) {
	w, left := x.strike(m)
	elected := false
	take := func(do func()) {
		do()
		for _, n := range w.nodes {
			if m == mergesAlone && !n.r.Campaigning() && n.r.merge.round == 0 && n.id != w.nodes[len(w.nodes)-1].id {
				n.r.merge = mergeState{round: 1, done: true}
			}
			if n.serves() {
				elected = true
				w.require(!x.waits(), "a partition that lacks too many records has a leader")
				w.require(x.earlier || n.valueUpTo(n.r.Commit()) >= valueAt(left), "a leader lacks a write that a voter has")
			}
		}
	}
	random := rand.New(rand.NewPCG(seed, 0))
	mix := []*action{deliver, deliver, deliver, deliver, save, syncDisk, syncDisk, campaign, catchUp, wait, lose, repeat}
	for range 300 * min(seed, 1) {
		take(func() { w.take(step{mix[random.IntN(len(mix))], random.IntN(len(w.nodes)), 0}) })
	}
	for range 6 {
		for i := range w.nodes {
			for _, next := range []*action{wait, campaign, catchUp, retry, catchUp, handOver} {
				take(func() { w.run(step{next, i, 0}) })
			}
		}
	}
	w.require(elected || x.waits(), noProgress)
}

// firstViolation describes the first case that fails; empty if none does.
func firstViolation(m mutant) string {
	seeds := uint64(2)
	if long {
		seeds = 200
	}
	for voters := 2; voters <= maxVoters; voters++ {
		for _, x := range disasters(voters) {
			for seed := range seeds {
				if v := violationOf(func() { x.run(m, seed) }); v != "" && (m == "" || v != noProgress) {
					return fmt.Sprintf("%+v, seed %d: %s", x, seed, v)
				}
			}
		}
	}
	return ""
}

func TestModelOfLosses(t *testing.T) {
	t.Parallel()
	if v := firstViolation(""); v != "" {
		t.Error(v)
	}
	for _, m := range []mutant{lackingVotes, mergesNever, mergesAlone} {
		v := firstViolation(m)
		if v == "" {
			t.Errorf("not found: %s", m)
		}
		t.Logf("%s: %s", m, v)
	}
}

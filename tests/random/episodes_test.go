package random

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// An episode begins in a healthy cluster. After it the faults are healed, and the cluster must converge.
//
// The episodes of table_test.go play each row of the table of disturbances as it is. Those below add what a row cannot: load
// that is aimed at a moment, or a check of their own. They draw their faults from the table too.
type episode struct {
	name     string
	weight   float64         // high for one that few runs can have, so that those do not miss it
	possible func(*run) bool // always if nil
	run      func(*run)
}

var episodes = []episode{
	{"one fault", 10, nil, (*run).oneFault},
	{"many faults", 8, nil, (*run).manyFaults},
	{"long absence", 1, nil, (*run).longAbsence},
	{"wrong clocks", 2, nil, (*run).wrongClocks},
	{"damaged metadata", 2, hasThreeVoters, (*run).damageRaft},
	{"interrupted healing", 3, hasThreeVoters, (*run).interruptHealing},
	{"ageing file", 6, nil, (*run).ageFile},
	{"rotten record", 2, survivesALoss, (*run).rotRecord},
	{"expiry over a restart", 2, nil, (*run).expireOverARestart},
	{"force-remove with another node down", 40, survivesTwoLosses, (*run).forceRemoveWithAnotherDown},
	{"leaders in some zones", 6, func(r *run) bool { return r.c.RoundTrip() > 0 }, (*run).setLeaderZones},
	{"large values", 12, func(r *run) bool { return r.c.RoundTrip() >= roundtrip.Far }, (*run).putLargeValues},
	{"resize in each phase", 8, func(r *run) bool { return r.partitions() < disturbance.MaxPartitions }, (*run).resize},
	{"drain and restart", 1, nil, (*run).drain},
	{"planned change", 6, nil, (*run).plannedChange},
	{"restored backup", 2, nil, (*run).backUp},
	{"two backups", 2, nil, (*run).backUpTwice},
	{"hot receiver", 2, func(r *run) bool { return r.backupTrips() < 90*time.Second }, (*run).hotReceiver},
	{"restore merge", 1, nil, (*run).mergeRestore},
	{"rollback", 2, func(r *run) bool { return len(r.Members()) < disturbance.MaxNodes }, (*run).rollBack},
	{"stalled handler", 2, nil, (*run).stallHandler},
	{"counted hot key", 5, nil, (*run).floodHotKey},
	{"brake", 3, nil, (*run).brake},
	{"added field", 3, nil, (*run).addField},
	{"index rolled back", 1, nil, (*run).rollIndexBack},
}

func survivesALoss(r *run) bool     { return r.LeastReplicas() >= 3 }
func survivesTwoLosses(r *run) bool { return r.LeastReplicas() >= 5 }

// faults returns those under which the guarantees hold. With one replica they exclude network partitions.
func (r *run) faults() []disturbance.Row {
	return slices.DeleteFunc(disturbance.NodeFaults(), func(f disturbance.Row) bool { return r.single && f.Splits })
}

func (r *run) fault() { disturbance.Inject(r.c, r.rand, testcluster.Pick(r.rand, r.faults())) }

// oneFault checks that the other nodes serve through a fault, and that they report it.
func (r *run) oneFault() {
	f, victim := testcluster.Pick(r.rand, r.faults()), r.running()
	if f.Reach <= disturbance.Hinders && min(r.Replicas, len(r.Members())) >= 3 {
		defer r.startProbes("through "+f.Name+" at "+victim.Name(), r.c.Others(victim))()
	}
	disturbance.InjectAt(r.c, r.rand, f, disturbance.Victim{Node: victim})
	d := testcluster.Between(r.rand, time.Second, 40*time.Second)
	if r.hold(d); f.Reach == disturbance.Fails && d > detectionTime {
		r.wantReported(victim)
	}
}

func (r *run) manyFaults() {
	for range 2 + r.rand.IntN(3) {
		r.fault()
		r.hold(testcluster.Between(r.rand, 10*time.Millisecond, 10*time.Second))
		if r.rand.IntN(3) == 0 {
			r.EndFaults()
		}
	}
}

// longAbsence outlasts the patience for voters, flushes, sweeps of tombstones and sometimes anti-entropy.
func (r *run) longAbsence() {
	faults := slices.DeleteFunc(r.faults(), func(f disturbance.Row) bool { return f.Reach != disturbance.Fails })
	disturbance.Inject(r.c, r.rand, testcluster.Pick(r.rand, faults))
	r.hold(testcluster.Between(r.rand, 2*time.Minute, 15*time.Minute))
}

// underFaults runs an operation alone, or with a fault that begins just before or after it. The operation may
// fail under a fault, and is repeated after that until it succeeds.
func (r *run) underFaults(what string, operation func(at *node.Node) error) {
	when := r.rand.IntN(4)
	if when == 0 {
		r.fault()
		r.sleep(time.Millisecond, 3*time.Second)
	}
	done := false
	if at := r.running(); at != nil {
		err := operation(at)
		r.c.Logf("%s at %s: %v", what, at.Name(), err)
		done = err == nil
	}
	if when == 1 || when == 2 {
		r.sleep(time.Millisecond, time.Second)
		r.fault()
	}
	r.holdBriefly()
	if r.EndFaults(); !done {
		r.insist(what, operation)
	}
}

// insist repeats an operation until it succeeds.
func (r *run) insist(what string, operation func(at *node.Node) error) {
	testcluster.Eventually(r.t, what, func() error {
		at := r.running()
		if at == nil {
			return errNoNode
		}
		return operation(at)
	})
	r.c.Logf("%s: done", what)
}

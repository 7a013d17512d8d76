package random

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
)

// An episode begins in a healthy cluster. After it the faults are healed, and the cluster must converge.
type episode struct {
	name     string
	weight   int             // high for one that few runs can have, so that those do not miss it
	possible func(*run) bool // always if nil
	run      func(*run)
}

var episodes = []episode{
	{"one fault", 10, nil, (*run).oneFault},
	{"many faults", 8, nil, (*run).manyFaults},
	{"long absence", 1, nil, (*run).longAbsence},
	{"wrong clocks", 2, nil, (*run).wrongClocks},
	{"damage", 2, survivesALoss, (*run).damage},
	{"damaged metadata", 2, hasThreeVoters, (*run).damageRaft},
	{"interrupted healing", 3, hasThreeVoters, (*run).interruptHealing},
	{"swapped volume", 2, survivesALoss, (*run).swapVolume},
	{"ageing file", 6, nil, (*run).ageFile},
	{"rotten record", 2, survivesALoss, (*run).rotRecord},
	{"expiry over a restart", 2, nil, (*run).expireOverARestart},
	{"wipe", 1, survivesALoss, (*run).wipe},
	{"force-remove", 2, func(r *run) bool { return survivesALoss(r) && len(r.members) > 3 }, (*run).forceRemove},
	{"force-remove with another node down", 40, survivesTwoLosses, (*run).forceRemoveWithAnotherDown},
	{"force-replace", 1, survivesALoss, (*run).forceReplace},
	{"join", 2, func(r *run) bool { return len(r.members) < maxNodes }, (*run).join},
	{"leave", 2, func(r *run) bool { return len(r.members) > max(3, r.mostReplicas()) }, (*run).leave},
	{"replace", 1, nil, (*run).replace},
	{"weight or zone", 1, nil, (*run).weightOrZone},
	{"leader zones", 6, func(r *run) bool { return r.c.RoundTrip() > 0 }, (*run).setLeaderZones},
	{"large values", 12, func(r *run) bool { return r.c.RoundTrip() >= roundtrip.Far }, (*run).putLargeValues},
	{"replicas", 2, nil, (*run).setReplicas},
	{"service replicas", 3, nil, (*run).setServiceReplicas},
	{"bucket mode", 4, nil, (*run).switchBucket},
	{"resize", 8, func(r *run) bool { return r.partitions() < maxPartitions }, (*run).resize},
	{"drain", 1, nil, (*run).drain},
	{"planned change", 6, nil, (*run).plannedChange},
	{"marked down", 1, nil, (*run).markDown},
	{"repair", 1, nil, (*run).repair},
	{"backup", 2, nil, (*run).backUp},
	{"two backups", 2, nil, (*run).backUpTwice},
	{"hot receiver", 2, func(r *run) bool { return r.backupTrips() < 90*time.Second }, (*run).hotReceiver},
	{"restore merge", 1, nil, (*run).mergeRestore},
	{"held capability", 1, nil, (*run).holdCapability},
	{"rollback", 2, func(r *run) bool { return len(r.members) < maxNodes }, (*run).rollBack},
	{"stalled handler", 2, nil, (*run).stallHandler},
	{"hot key", 5, nil, (*run).floodHotKey},
	{"brake", 3, nil, (*run).brake},
	{"added field", 3, nil, (*run).addField},
	{"index rolled back", 1, nil, (*run).rollIndexBack},
	{"extra service", 1, nil, (*run).extraService},
}

const maxNodes = 6

func survivesALoss(r *run) bool     { return r.leastReplicas() >= 3 }
func survivesTwoLosses(r *run) bool { return r.leastReplicas() >= 5 }

// faults returns those under which the guarantees hold. With one replica they exclude network partitions.
func (r *run) faults() []testcluster.Fault {
	return slices.DeleteFunc(slices.Clone(testcluster.Faults), func(f testcluster.Fault) bool { return r.single && f.Partitions })
}

func (r *run) fault() { r.c.Inject(r.rand, testcluster.Pick(r.rand, r.faults())) }

// oneFault checks that the other nodes serve through a fault, and that they report it.
func (r *run) oneFault() {
	f, victim := testcluster.Pick(r.rand, r.faults()), r.running()
	if f.Reach <= testcluster.Hinders && min(r.replicas, len(r.members)) >= 3 {
		defer r.startProbes("through "+f.Name+" at "+victim.Name(), r.c.Others(victim))()
	}
	r.c.InjectAt(r.rand, f, victim)
	d := testcluster.Between(r.rand, time.Second, 40*time.Second)
	if r.hold(d); f.Reach == testcluster.Fails && d > detectionTime {
		r.wantReported(victim)
	}
}

func (r *run) manyFaults() {
	for range 2 + r.rand.IntN(3) {
		r.fault()
		r.hold(testcluster.Between(r.rand, 10*time.Millisecond, 10*time.Second))
		if r.rand.IntN(3) == 0 {
			r.recover()
		}
	}
}

// longAbsence outlasts the patience for voters, flushes, sweeps of tombstones and sometimes anti-entropy.
func (r *run) longAbsence() {
	faults := slices.DeleteFunc(r.faults(), func(f testcluster.Fault) bool { return f.Reach != testcluster.Fails })
	r.c.Inject(r.rand, testcluster.Pick(r.rand, faults))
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
	if r.recover(); !done {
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

// recover ends all faults.
func (r *run) recover() {
	r.c.Recover(r.members...)
	for _, n := range r.leaving {
		if r.c.Named(n.Name()) == nil {
			_ = r.c.TryStop(n) // it may have stopped by itself
			if _, err := r.c.TryRestart(n); err != nil && !strings.Contains(err.Error(), "has left") {
				r.t.Fatal(err)
			}
		}
	}
}

// damage flips a bit in one of a stopped node's files of records, or deletes one or all of them.
func (r *run) damage() {
	victim := r.member()
	testcluster.Pick(r.rand, []func(*node.Node){r.c.Stop, r.c.Kill})(victim)
	vnodes, _ := filepath.Glob(filepath.Join(r.c.Dir(victim), "clusters", "*", "vnodes*"))
	var files []string
	r.c.Must(filepath.WalkDir(vnodes[0], func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files = append(files, path)
		}
		return err
	}))
	switch path, how := testcluster.Pick(r.rand, files), r.rand.IntN(5); {
	case how == 0:
		r.c.Logf("delete the vnodes' directory of %s", victim.Name())
		r.c.Must(os.RemoveAll(vnodes[0]))
	case how == 1 && filepath.Ext(path) == ".bolt":
		r.c.Logf("delete %s of %s", path[len(vnodes[0]):], victim.Name())
		r.c.Must(os.Remove(path))
	default:
		at := r.flipBit(path)
		r.c.Logf("flip a bit at %d in %s of %s", at, path[len(vnodes[0]):], victim.Name())
	}
	r.holdBriefly()
	r.recover()
	r.hold(45 * time.Second) // the scrub finds what no read has, before another replica may be lost
}

// flipBit changes a byte that is not zero, since most of a small file is unused.
func (r *run) flipBit(path string) (at int) {
	content, err := os.ReadFile(path)
	r.c.Must(err)
	for seen, i := 0, 0; i < len(content); i++ {
		if content[i] != 0 {
			if seen++; r.rand.IntN(seen) == 0 {
				at = i
			}
		}
	}
	if len(content) > 0 {
		content[at] ^= 1 << r.rand.IntN(8)
		r.c.Must(os.WriteFile(path, content, 0o600))
	}
	return at
}

// wipe lets a node come back empty, at its address and under its name, before or after its forced removal.
func (r *run) wipe() {
	victim := r.member()
	r.c.Wipe(victim)
	r.dropMember(victim)
	if r.rand.IntN(2) == 0 {
		_, err := r.c.TryRestart(victim)
		r.c.Must(err)
	}
	r.holdBriefly()
	r.commit(admin.ChangeRequest{Kind: "force-remove", Node: victim.Name(), Stopped: new(true)})
	r.holdBriefly()
	r.members = append(r.members, r.c.Restart(victim))
}

package random

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/workload"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// On a LAN a write is in flight for a millisecond, so a fault or a change hardly ever meets one. These episodes
// slow the cluster down and aim load at the moment, which costs less CPU than more load would.
var races = []episode{
	{"fault amid writes", 8, nil, (*run).faultAmidWrites},
	{"isolation amid writes", 5, func(r *run) bool { return r.LeastReplicas() > 1 }, (*run).isolationAmidWrites},
	{"one-way link of a busy leader", 5, func(r *run) bool { return r.LeastReplicas() >= 3 }, (*run).disconnectBusyLeader},
	{"full disks amid transactions", 10, runs(workload.Lists, workload.SwitchingTransactions), (*run).fullDisksAmidTransactions},
	{"outages amid transactions", 8, runs(workload.Lists, workload.SwitchingTransactions), (*run).outagesAmidTransactions},
	{"bucket mode amid transactions", 14, runs(workload.SwitchingTransactions), (*run).switchAmidTransactions},
	{"replicas rise amid reads", 14, func(r *run) bool {
		return runs(workload.LeaderlessService)(r) && min(r.Replicas, len(r.Members())) >= 3
	}, (*run).riseAmidReads},
}

// intense is the pause of a workload that is aimed at a moment.
const intense = 15 * time.Millisecond

// runs is the condition that the load has one of the kinds.
func runs(kinds ...workload.Kind) func(*run) bool {
	return func(r *run) bool {
		return slices.ContainsFunc(kinds, func(k workload.Kind) bool { return slices.Contains(r.kinds, k) })
	}
}

func (r *run) slowDownDisks() (commit time.Duration) {
	commit = testcluster.Between(r.rand, 10*time.Millisecond, 60*time.Millisecond)
	r.c.Logf("commits take %v", commit)
	for _, n := range r.c.Nodes() {
		r.c.Machine(n).SetDisk(func(d *sim.Disk) { d.CommitTime = commit })
	}
	return commit
}

func (r *run) faultAmidWrites() {
	r.slowDownDisks()
	r.load.SetPause(intense)
	r.sleep(100*time.Millisecond, 300*time.Millisecond)
	r.load.SetPause(busy)
	if r.rand.IntN(3) == 0 { // only this loses what all replicas have in memory
		for _, n := range r.c.Nodes() {
			r.c.Kill(n)
		}
		return
	}
	faults := slices.DeleteFunc(r.faults(), func(f disturbance.Row) bool { return f.Reach != disturbance.Fails })
	disturbance.Inject(r.c, r.rand, testcluster.Pick(r.rand, faults))
	r.hold(testcluster.Between(r.rand, time.Second, 10*time.Second))
}

// isolationAmidWrites leaves leaders that clients still reach, and writes that wait for their successors.
func (r *run) isolationAmidWrites() {
	r.c.Isolate(r.running())
	r.load.SetPause(2 * intense)
	time.Sleep(300 * time.Millisecond)
	r.hold(2 * time.Second)
}

// disconnectBusyLeader blocks the connections to a leader, or from it, while a caller of its own keeps it renewing its
// lease. The others must serve the key all the same.
func (r *run) disconnectBusyLeader() {
	i := r.rand.IntN(probeKeys)
	key := fmt.Append(nil, i)
	r.probe("in a healthy cluster", r.running(), i)
	view, err := r.running().Admin().Explain(r.ctx(), probeBucket, key)
	r.c.Must(err)
	leader := cmp.Or(r.c.Named(view.Leader), r.running())

	ctx, stop := context.WithCancel(r.t.Context())
	var reader sync.WaitGroup
	defer reader.Wait()
	defer stop()
	reader.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			_, _ = leader.KV().Get(ctx, probeBucket, key, kv.Options{}) // a node that is disconnected may fail
		}
	})
	inward := r.rand.IntN(3) > 0
	for _, n := range r.c.Others(leader) {
		if inward {
			r.c.CutOneWay(n, leader)
		} else {
			r.c.CutOneWay(leader, n)
		}
	}
	for range 6 {
		r.probe("through a one-way link of "+leader.Name(), testcluster.Pick(r.rand, r.c.Others(leader)), i)
		time.Sleep(300 * time.Millisecond)
	}
}

// fullDisksAmidTransactions checks that full disks leave no key locked: all can still be read.
func (r *run) fullDisksAmidTransactions() {
	r.slowDownDisks()
	r.load.SetPause(intense, workload.Lists, workload.SwitchingTransactions)
	r.sleep(100*time.Millisecond, 300*time.Millisecond)
	for _, n := range r.c.Nodes() {
		r.c.FillDisk(n)
	}
	time.Sleep(time.Second) // until the nodes have noticed
	r.load.SetPause(quiet)
	time.Sleep(r.promised(10 * time.Second))
	full := r.load.Mark()
	r.hold(2 * time.Second)
	r.load.SetPause(quiet)
	time.Sleep(r.promised(10 * time.Second))
	for kind, s := range r.load.Since(full, workload.Reads, r.hasTimeToWait) {
		if len(s.Errors) > 0 {
			r.t.Errorf("%s cannot be read while all disks are full: %s", kind, s.FirstError)
		}
	}
}

// outagesAmidTransactions turns off all nodes while there are transactions in each phase, the last ones too. Coordinators
// in the nodes die with them, so the locks alone must tell how each ends.
func (r *run) outagesAmidTransactions() {
	for range 3 {
		r.converge()
		commit := r.slowDownDisks()
		r.load.SetPause(intense, workload.Lists, workload.SwitchingTransactions)
		r.sleep(6*commit, 16*commit+r.trips(12))
		r.load.SetPause(quiet)
		for _, n := range r.c.Nodes() {
			r.c.Kill(n)
		}
		r.sleep(time.Second, 20*time.Second)
	}
}

func (r *run) switchAmidTransactions() {
	for range 4 {
		exact := !r.running().Parts().Meta.Ring().Exact(workload.SwitchingBucket)
		r.slowDownDisks()
		r.load.SetPause(intense, workload.SwitchingTransactions)
		r.sleep(100*time.Millisecond, 300*time.Millisecond)
		_, err := r.running().Admin().SetBucket(r.ctx(), workload.SwitchingBucket, wire.BucketChange{Exact: new(wire.SwitchOf(exact))})
		r.c.Logf("set exact=%v: %v", exact, err)
		time.Sleep(200 * time.Millisecond)
		r.hold(time.Second)
		r.converge()
	}
}

// riseAmidReads raises the replicas of the leaderless service from one, while a node hears of each step late.
func (r *run) riseAmidReads() {
	name := string(workload.LeaderlessService)
	if r.ServiceReplicas[name] != 1 {
		r.ServiceReplicas[name], r.single = 1, true
		r.commit(admin.ChangeRequest{Kind: "set", Service: name, Replicas: new(1)})
		r.converge()
	}
	r.ServiceReplicas[name] = 3
	r.stage(admin.ChangeRequest{Kind: "set", Service: name, Replicas: new(3)})
	late, delay := r.running(), testcluster.Between(r.rand, 100*time.Millisecond, 250*time.Millisecond)
	for _, n := range r.c.Others(late) {
		r.c.SetLink(n, late, sim.Link{Delay: delay})
	}
	r.insist("commit the plan", r.CommitPlan)
	r.load.SetPause(intense, workload.LeaderlessService)
	testcluster.Eventually(r.t, "the rise ends at "+late.Name(), func() error {
		if count := late.Parts().Meta.Ring().Policy.Services[name]; count.Changing() || count.Readable() != 3 {
			return fmt.Errorf("it has %+v", count)
		}
		return nil
	})
}

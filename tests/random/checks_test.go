package random

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/vnodes/kv"
)

const (
	stallLimit    = 2 * time.Second  // by which a failed node may delay a request
	detectionTime = 12 * time.Second // after which every node must know of a failed one
	probeBucket   = "probes"         // exact
	probeKeys     = 64
)

func (r *run) setUpProbes() {
	_, err := r.running().Admin().SetBucket(r.ctx(), probeBucket, wire.BucketChange{Exact: new(wire.SwitchOf(true))})
	r.c.Must(err)
}

// probe writes or reads the i-th of many keys, and fails the test if that fails or stalls.
func (r *run) probe(when string, at *node.Node, i int) (ok bool) {
	key, began := fmt.Append(nil, i%probeKeys), time.Now()
	op, err := "put", error(nil)
	if i%3 == 0 {
		op = "get"
		_, err = at.KV().Get(r.t.Context(), probeBucket, key, kv.Options{})
	} else {
		err = at.KV().Put(r.t.Context(), probeBucket, key, key, kv.Options{})
	}
	if took := time.Since(began); err != nil && !errors.Is(err, kv.ErrNotFound) || took >= r.promised(stallLimit) {
		r.c.Logf("PROBE FAILED at %s", at.Name())
		r.t.Errorf("%s: %s of key %s (partition %d) at %s took %v: %v", when, op, key, at.Locate(probeBucket, key), at.Name(), took, err)
		return false
	}
	return true
}

// startProbes checks that the nodes serve all keys, until stop is called.
func (r *run) startProbes(when string, nodes []*node.Node) (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var probes sync.WaitGroup
	for _, n := range nodes {
		first, began := r.rand.IntN(probeKeys), time.Now()
		probes.Go(func() {
			for i := first; ctx.Err() == nil && r.probe(when, n, i); i++ {
				time.Sleep(20*time.Millisecond + time.Since(began)/20)
			}
		})
	}
	return func() {
		cancel()
		probes.Wait()
	}
}

// wantReported checks the status that the others give while a node has failed.
func (r *run) wantReported(victim *node.Node) {
	n := testcluster.Pick(r.rand, r.c.Others(victim))
	s, err := n.Admin().Status(r.ctx())
	switch up := slices.ContainsFunc(s.Members, func(m admin.MemberView) bool { return m.Name == victim.Name() && m.Up }); {
	case err != nil:
		r.t.Errorf("status at %s: %v", n.Name(), err)
	case s.Healthy || up:
		r.t.Errorf("%s has failed, and %s says %s %q, with that node up: %v", victim.Name(), n.Name(), s.Level, s.Reasons, up)
	case s.Level == admin.Unavailable && r.LeastReplicas() >= 3:
		r.t.Errorf("only %s has failed, and %s says unavailable: %q", victim.Name(), n.Name(), s.Reasons)
	}
}

// converge heals all faults. The cluster must then become healthy within a minute, and serve once it says so.
func (r *run) converge() {
	r.load.SetPause(quiet)
	r.c.Must(r.Heal())
	r.c.Logf("healthy")
	r.wantOneHistory()
	for i := range probeKeys / 4 {
		r.probe("in a healthy cluster", r.running(), r.rand.IntN(probeKeys)+i)
	}
	r.sleep(time.Second, 30*time.Second)
}

// wantNothingPending waits until no work is left in a cluster without load.
func (r *run) wantNothingPending() {
	for _, n := range r.c.Nodes() {
		r.c.AwaitStatus(n, "nothing is pending", func(s *admin.StatusView) bool {
			return s.Healthy && s.Transfers.Waiting+len(s.Transfers.Active)+len(s.Waiting)+len(s.Hints)+len(s.Slots)+len(s.Staged)+len(s.Cuts) == 0
		})
	}
}

package members

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/workload"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// A changeStep prepares a change in a healthy cluster of n1 to n4. The result commits it after the fault has
// begun, and bypasses the check that members answer, as when one fails right after that check.
type changeStep func(t *testing.T, c *testcluster.Cluster) (commit func())

var changes = []struct {
	name     string
	replicas int    // of the services at first; 0 for as many as the cluster
	quick    string // the fault that make test-all tries it with, if any
	steps    []changeStep
}{
	{name: "bucket", quick: "full disk", steps: []changeStep{turnBuckets(false), turnBuckets(true)}},
	{name: "service up", replicas: 1, quick: "no fault", steps: []changeStep{countServices(3)}},
	{name: "service down", replicas: 3, steps: []changeStep{countServices(2), countServices(1)}},
	{name: "cluster down and up", steps: []changeStep{countCluster(1), countCluster(3)}},
	{name: "cluster up and down", steps: []changeStep{countCluster(4), countCluster(2)}},
	{name: "join", steps: []changeStep{withN5(staged())}},
	{name: "leave", quick: "node down", steps: []changeStep{staged(admin.ChangeRequest{Kind: "leave", Node: "n4"})}},
	{name: "replace", steps: []changeStep{withN5(staged(admin.ChangeRequest{Kind: "replace", Old: "n4", New: "n5"}))}},
	{name: "force-remove", steps: []changeStep{forceRemoveN4}},
}

// changeFaults begin a fault at n, and return what ends it.
var changeFaults = map[string]func(c *testcluster.Cluster, n *node.Node) (end func()){
	"no fault":  func(*testcluster.Cluster, *node.Node) func() { return func() {} },
	"node down": func(c *testcluster.Cluster, n *node.Node) func() { c.Stop(n); return func() { c.Restart(n) } },
	"full disk": func(c *testcluster.Cluster, n *node.Node) func() {
		c.Machine(n).SetDisk(func(d *sim.Disk) { d.Free = 1 << 30 }) // below DiskCritical, with the reserve that a conversion needs
		return c.Heal
	},
}

// Each change of a mode, a count or the members is made under load. No answer may be wrong, and each key is
// served while a majority of its replicas works. make soak NAME=changes tries each change with each fault.
func TestChangesUnderLoad(t *testing.T) {
	testenv.Slow(t)
	testenv.SlowUnderRace(t)
	t.Parallel()
	for _, change := range changes {
		services := append(workload.Services(), testcluster.Service("blind", 0, testcluster.Highest{}), testcluster.Service("exact", 0, testcluster.Register{}))
		for i := range services {
			services[i].N = change.replicas
		}
		if change.name != "force-remove" {
			services = append(services, testcluster.Service("single", 1, testcluster.Highest{}))
		}
		for fault := range changeFaults {
			if fault == change.quick || testenv.Soaking() {
				t.Run(change.name+"/"+fault, func(t *testing.T) {
					story(t, 3, node.Config{Buckets: "exact", DiskLow: "3GiB", DiskCritical: "2GiB", Services: services}, func(t *testing.T, c *testcluster.Cluster) {
						changeUnderLoad(t, c, change.steps, fault)
					})
				})
			}
		}
	}
}

func changeUnderLoad(t *testing.T, c *testcluster.Cluster, steps []changeStep, fault string) {
	n4 := c.Join() // the first three are the voters
	c.Settle()
	load := workload.Start(t, c, workload.Options{Pause: 100 * time.Millisecond, Kinds: []workload.Kind{
		workload.SwitchingRegisters, workload.SwitchingTransactions, workload.Lists, workload.Watcher, workload.ExactService, workload.LeaderlessService,
	}})
	p := &probe{t: t, c: c, strict: fault == "no fault"}
	p.round()
	for _, step := range steps {
		commit := step(t, c)
		end := changeFaults[fault](c, c.Named("n3"))
		p.n3Full = fault == "full disk"
		p.round() // n3 misses writes
		commit()
		p.round()
		end()
		p.n3Full = false
		if m, _ := state(c.Node(0)).MemberByName("n4"); m.Status != metadata.StatusValid {
			c.AwaitStop(n4)
		}
		c.Settle()
		await(t, "all conversions have ended", func() bool { return len(c.Node(0).Parts().Meta.Ring().Policy.Pending) == 0 })
		p.round()
	}
	load.Check()
	for kind, s := range load.Since(0, workload.NotAt(n4)) {
		if kind == workload.SwitchingTransactions {
			delete(s.Errors, wire.Refused.String()) // a quorum bucket has no transactions
			delete(s.Errors, wire.NotSupported.String())
		}
		if p.strict && len(s.Errors) > 0 {
			t.Errorf("%s without a fault: %v; %s", kind, s.Errors, s.FirstError)
		}
	}
}

func turnBuckets(exact bool) changeStep {
	return func(t *testing.T, c *testcluster.Cluster) func() {
		return func() {
			for _, bucket := range []string{workload.SwitchingBucket, testcluster.Bucket} {
				testcluster.Eventually(t, bucket+" changes", func() error {
					return c.Node(0).Parts().Meta.Propose(t.Context(), metadata.Bucket(bucket, wire.BucketChange{Exact: new(wire.SwitchOf(exact))}))
				})
			}
		}
	}
}

func countServices(n int) changeStep {
	var all []admin.ChangeRequest
	for _, service := range []string{string(workload.ExactService), string(workload.LeaderlessService), "blind", "exact"} {
		all = append(all, admin.ChangeRequest{Kind: "set", Service: service, Replicas: &n})
	}
	return staged(all...)
}

func countCluster(n int) changeStep { return staged(admin.ChangeRequest{Kind: "set", Replicas: &n}) }

// withN5 stages the join of a new node before step.
func withN5(step changeStep) changeStep {
	return func(t *testing.T, c *testcluster.Cluster) func() {
		c.StageJoin(c.Node(0))
		return step(t, c)
	}
}

func forceRemoveN4(t *testing.T, c *testcluster.Cluster) func() {
	c.Stop(c.Named("n4"))
	return staged(admin.ChangeRequest{Kind: "force-remove", Node: "n4", Stopped: new(true)})(t, c)
}

// staged is the step that adds changes to the plan.
func staged(all ...admin.ChangeRequest) changeStep {
	return func(t *testing.T, c *testcluster.Cluster) func() {
		meta := c.Node(0).Parts().Meta
		for _, req := range all {
			stage(t, c.Node(0), req)
		}
		await(t, "n1 has the plan", func() bool { return len(meta.State().Plan) >= max(len(all), 1) })
		return func() {
			testcluster.Eventually(t, "the plan is committed", func() error {
				if st := meta.State(); len(st.Plan) > 0 { // else a try that failed has committed it
					return meta.Propose(t.Context(), metadata.CommitPlan(st.PlanHash()))
				}
				return nil
			})
		}
	}
}

// probe checks that keys are served while a majority of their replicas works. In each partition of kv and of three
// services it has a busy key, and an idle one that is written once and so reaches new replicas only by transfer.
type probe struct {
	t      *testing.T
	c      *testcluster.Cluster
	strict bool // no request may fail
	n3Full bool // n3 works only for reads
	rounds int
}

// round lets the load run for half a second. Then it writes through n1 and reads through n2.
func (p *probe) round() {
	p.t.Helper()
	time.Sleep(500 * time.Millisecond)
	p.rounds++
	for _, service := range []string{codec.Service, "exact", "blind", "single"} {
		if _, ok := p.c.Node(0).Parts().Vnodes.Service(wire.ServiceID(service)); !ok {
			continue
		}
		for partition := range ring.Partition(8) {
			idle, busy := p.keyIn(partition, "idle"), p.keyIn(partition, "busy")
			if p.rounds == 1 {
				p.want(service, idle, 1, true)
			}
			p.want(service, idle, 1, false)
			p.want(service, busy, p.rounds, true)
		}
	}
}

func (p *probe) keyIn(partition ring.Partition, prefix string) []byte {
	for i := 0; ; i++ {
		if k := fmt.Append(nil, prefix, i); p.c.Node(0).Locate(testcluster.Bucket, k) == partition {
			return k
		}
	}
}

// want reads a key, after a write if write is set, unless the key need not be served.
func (p *probe) want(service string, k []byte, value int, write bool) {
	p.t.Helper()
	what := fmt.Sprintf("%s of %s", k, service)
	testcluster.Eventually(p.t, what, func() error {
		if !p.hasMajority(service, k, write) {
			return nil
		}
		got, err := p.try(service, k, fmt.Append(nil, value), write)
		if err == nil && string(got) != fmt.Sprint(value) || errors.Is(err, kv.ErrNotFound) || err != nil && p.strict {
			p.t.Fatalf("%s: %q, %v; want %d", what, got, err, value)
		}
		return err
	})
}

func (p *probe) try(service string, k, value []byte, write bool) (_ []byte, err error) {
	n1, n2, ctx := p.c.Node(0), p.c.Node(1), p.t.Context()
	switch {
	case write && service == codec.Service:
		err = n1.KV().Put(ctx, testcluster.Bucket, k, value, kv.Options{})
	case write:
		_, err = n1.Command(ctx, service, wire.Call{Bucket: testcluster.Bucket, Key: k, Body: value})
	}
	if err != nil {
		return nil, err
	}
	if service != codec.Service {
		return n2.Query(ctx, service, wire.Call{Bucket: testcluster.Bucket, Key: k})
	}
	obj, err := n2.KV().Get(ctx, testcluster.Bucket, k, kv.Options{})
	return obj.Value, err
}

// hasMajority reports whether the replicas of a key that work are a majority, both of all and of those that serve reads.
func (p *probe) hasMajority(service string, k []byte, write bool) bool {
	n1 := p.c.Node(0)
	majority := func(slots []ring.Replica) bool {
		return ring.Majority(len(slots)) <= len(slices.DeleteFunc(slices.Clone(slots), func(s ring.Replica) bool {
			name := state(n1).NameOf(s.Node)
			return p.c.Named(name) == nil || write && p.n3Full && name == "n3"
		}))
	}
	info, _ := n1.Parts().Vnodes.Service(wire.ServiceID(service))
	slots := n1.Parts().Meta.Ring().Slots(service, n1.Locate(testcluster.Bucket, k), info.N)
	return majority(slots) && majority(slices.DeleteFunc(slices.Clone(slots), func(s ring.Replica) bool { return s.CatchingUp }))
}

package data

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/client"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
	"github.com/ringcore/ringcore/vnodes/kv/txn"
)

// increments returns parts of a transaction that increment a key of bucket in each of the partitions.
func increments(n *node.Node, bucket string, partitions ...ring.Partition) (parts []codec.Part) {
	for _, p := range partitions {
		key := keyIn(n, bucket, p)
		parts = append(parts, codec.Part{Bucket: bucket, Key: key, Program: txn.Increment(key, 1, time.Time{})})
	}
	return parts
}

// partValues joins the values of the parts' keys.
func partValues(t *testing.T, n *node.Node, parts ...codec.Part) (joined string) {
	t.Helper()
	for _, p := range parts {
		got, err := values(t.Context(), n, p.Bucket, string(p.Key), kv.Options{})
		if err != nil {
			t.Fatalf("%s: %v", p.Bucket, err)
		}
		joined += strings.Join(got, "")
	}
	return joined
}

func wantParts(t *testing.T, n *node.Node, want string, parts ...codec.Part) {
	t.Helper()
	if got := partValues(t, n, parts...); got != want {
		t.Errorf("%s shows the values %q in %s, want %q", n.Name(), got, parts[0].Bucket, want)
	}
}

func awaitNoLocks(t *testing.T, c *cluster) {
	t.Helper()
	await(t, "all locks are gone", func() (any, bool) {
		locked := 0
		for _, n := range c.Nodes() {
			probe := host.Probe{Service: wire.ServiceID(codec.Service), Key: []byte(codec.LockTableKey)}
			locked += len(probe.Values(n.Parts().Vnodes))
		}
		return locked, locked == 0
	})
}

func coordinatorAt(t *testing.T, n *node.Node) *txn.Coordinator {
	var background sync.WaitGroup
	t.Cleanup(background.Wait)
	send := func(ctx context.Context, calls []wire.Call, each func(int, []byte, error)) {
		n.Parts().Router.Commands(ctx, codec.Service, calls, each)
	}
	return &txn.Coordinator{Ring: n.Parts().Meta.Ring, Go: background.Go, Commands: send}
}

func sendTxn(t *testing.T, n *node.Node, p codec.Part, cmd codec.TxnCommand) []byte {
	t.Helper()
	reply, err := n.Command(t.Context(), codec.Service, wire.Call{Bucket: p.Bucket, Key: p.Key, Body: codec.AppendTxnCommand(nil, &cmd)})
	noError(t, err)
	return reply
}

// prepare locks a part for as long as a lock may last. The first part has no primary.
func prepare(t *testing.T, n *node.Node, p codec.Part, primary codec.LockID) codec.LockID {
	t.Helper()
	return codec.LockID(sendTxn(t, n, p, codec.TxnCommand{Op: codec.OpPrepare, Lock: primary, TTL: codec.MaxLockTTL, Program: p.Program}))
}

// halfApplied commits a transaction but applies only its first part. It returns the primary lock.
func halfApplied(t *testing.T, n *node.Node, parts ...codec.Part) codec.Lock {
	t.Helper()
	ids := make([]codec.LockID, len(parts))
	for i, p := range parts {
		ids[i] = prepare(t, n, p, ids[0])
	}
	sendTxn(t, n, parts[0], codec.TxnCommand{Op: codec.OpCommit, Lock: ids[0], Others: ids[1:]})
	return codec.Lock{ID: ids[0], Primary: ids[0]}
}

// faultyTxn is a transaction of three parts whose coordinator pauses before one of its commands, and then
// has a fault.
type faultyTxn struct {
	parts []codec.Part
	step  int
	fault string

	committed bool // a commit was seen to succeed
	err       error
}

const txnSteps = 7 // three prepares, the commit, two applies, the discard

func (f *faultyTxn) run(ctx context.Context, n *node.Node, pause func()) {
	step, lost := -1, wire.Errorf(wire.Maybe, "the connection broke")
	send := func(call wire.Call) ([]byte, error) {
		if step++; step == f.step {
			pause()
		}
		if f.fault == "dies" && step >= f.step || f.fault == "loses the request" && step == f.step {
			return nil, lost
		}
		reply, err := n.Command(ctx, codec.Service, call)
		if d, _ := codec.ParseDecision(reply); codec.OpCommit.Is(call.Body) && d.State == codec.TxnCommitted {
			f.committed = true
		}
		if f.fault == "loses the reply" && step == f.step {
			return nil, lost
		}
		return reply, err
	}
	c := txn.Coordinator{Ring: n.Parts().Meta.Ring, Go: func(f func()) { f() }}
	c.Commands = func(_ context.Context, calls []wire.Call, each func(int, []byte, error)) {
		for i, call := range calls {
			reply, err := send(call)
			each(i, reply, err)
		}
	}
	_, f.err = c.Run(ctx, f.parts)
}

// atEveryStep pauses transactions at every step, with each of their parts in partition p, and runs
// meanwhile. Each must then take effect once or not at all, as its caller was told.
func atEveryStep(t *testing.T, n *node.Node, name string, p ring.Partition, meanwhile func()) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var all []*faultyTxn
	var paused, ended sync.WaitGroup
	hold, resume := context.WithCancel(ctx)
	defer resume()
	for _, fault := range []string{"goes on", "dies", "loses the request", "loses the reply"} {
		for i := range 3 * txnSteps {
			f := &faultyTxn{step: i / 3, fault: fault}
			bucket := fmt.Sprintf("%s; the coordinator %s at step %d; part %d", name, fault, f.step, i%3)
			first := p - ring.Partition(i%3)
			f.parts = increments(n, bucket, first, first+1, first+2)
			all = append(all, f)
			paused.Add(1)
			arrive := sync.OnceFunc(paused.Done)
			ended.Go(func() {
				defer arrive()
				f.run(ctx, n, func() { arrive(); <-hold.Done() })
			})
		}
	}
	paused.Wait()
	meanwhile()
	resume()
	ended.Wait()
	for _, f := range all {
		allowed := []string{""}
		switch maybe := errors.Is(f.err, client.ErrMaybe); {
		case f.err == nil, maybe && f.committed:
			allowed = []string{"111"}
		case maybe:
			allowed = []string{"", "111"}
		}
		if got := partValues(t, n, f.parts...); !slices.Contains(allowed, got) {
			t.Errorf("%s: values %q after the result %v", f.parts[0].Bucket, got, f.err)
		}
	}
	if !slices.ContainsFunc(all, func(f *faultyTxn) bool { return f.err == nil }) {
		t.Errorf("%s: no transaction succeeded: %v", name, all[0].err)
	}
}

func TestTransactionFaultsAtEveryStep(t *testing.T) {
	testenv.SlowUnderRace(t)
	t.Parallel()
	for _, count := range []int{1, 3} {
		subStory(t, fmt.Sprint(count, " replicas"), 3, node.Config{Replicas: count}, func(t *testing.T, c *cluster) {
			const p = 4
			owner := replicas(c, p)[0]
			n := c.Others(owner)[0]
			atEveryStep(t, n, "no delay", p, func() {})
			atEveryStep(t, n, "the resolver is first", p, func() { awaitNoLocks(t, c) })
			atEveryStep(t, n, "a participant loses power", p, func() {
				c.Kill(owner)
				c.Restart(owner)
				c.Settle()
			})
			atEveryStep(t, n, "a participant stops", p, func() {
				if c.Stop(owner); count == 1 {
					c.Restart(owner)
					c.Settle()
				}
			})
			awaitNoLocks(t, c)
		})
	}
}

// Transactions without reads wait for each other: none fails, and all partitions see them in one order.
func TestContendedTransactionsDoNotDeadlock(t *testing.T) {
	simulate(t, 1, node.Config{}, func(t *testing.T, c *cluster) {
		n := c.Node(0)
		coordinator := coordinatorAt(t, n)
		shared := slices.Concat(increments(n, "a", 6), increments(n, "b", 6), increments(n, "a", 7))
		testcluster.ForEach(t, 6, func(w int) error {
			parts := slices.Concat(shared[w%3:], shared[:w%3], increments(n, "a", ring.Partition(w)))
			for range 10 {
				if r, err := coordinator.Run(t.Context(), parts); err != nil || r[0][0].Int != r[1][0].Int || r[1][0].Int != r[2][0].Int {
					return errors.Join(fmt.Errorf("replies %v", r), err)
				}
			}
			return nil
		})
		wantParts(t, n, "606060", shared...)
	})
}

func TestLockedKey(t *testing.T) {
	simulate(t, 1, node.Config{}, func(t *testing.T, c *cluster) {
		ctx, n := t.Context(), c.Node(0)
		parts, free := increments(n, "b", 1, 2), increments(n, "c", 2)[0]
		halfApplied(t, n, parts...)
		locked, brief := parts[1], kv.Options{Timeout: 50 * time.Millisecond}
		if got, err := values(ctx, n, "b", string(locked.Key), brief); err == nil {
			t.Errorf("a locked key reads %q", got)
		}
		if err := n.KV().Put(ctx, "b", locked.Key, nil, brief); err == nil {
			t.Error("a locked key was overwritten")
		}
		if sum, err := n.KV().Increment(ctx, "c", free.Key, 7, brief); sum != 7 {
			t.Errorf("another key of the partition: %d, %v", sum, err)
		}
		if usage, _, err := n.KV().Usage(ctx, kv.Options{}); len(usage) != 2 {
			t.Errorf("buckets: %v, %v", usage, err)
		}
		restore := backUp(t, n, 2)
		target := c.Join(testcluster.Alone, func(s *testcluster.Spec) { s.Partitions = 16 })
		noError(t, restore(target))
		wantParts(t, target, "7", locked, free)
	})
}

func TestBucketTurnsQuorumWhileLocked(t *testing.T) {
	simulate(t, 3, node.Config{}, func(t *testing.T, c *cluster) {
		n := c.Node(0)
		parts := increments(n, "b", 1, 2, 3)
		halfApplied(t, n, parts...)
		beginConversion(t, n, "b", false)
		wantParts(t, n, "11", parts[:2]...)
		put(t, n, "b", string(parts[2].Key), "9", kv.Options{})
		awaitConverted(t, c)
		awaitNoLocks(t, c)
		wantParts(t, n, "119", parts...)
	})
}

// The coordinator ends its transaction itself, and each replica shows all of it from then on.
func TestBucketTurnsQuorumAtEveryStep(t *testing.T) {
	simulate(t, 3, node.Config{}, func(t *testing.T, c *cluster) {
		n := c.Node(0)
		for step := range txnSteps {
			bucket, want := fmt.Sprint("step", step), "111"
			f := faultyTxn{step: step, parts: increments(n, bucket, 1, 2, 3)}
			f.run(t.Context(), n, func() { beginConversion(t, n, bucket, false) })
			if f.err != nil {
				wantErr(t, f.err, &wire.Error{Code: wire.NotSupported})
				want = ""
			}
			for _, at := range c.Nodes() {
				wantParts(t, at, want, f.parts...)
			}
		}
	})
}

// A write to all replicas, of which one is down, takes effect and says that it has missed its quorum.
func TestTransactionForAllReplicasLeavesNoLocks(t *testing.T) {
	simulate(t, 3, node.Config{}, func(t *testing.T, c *cluster) {
		n, _, n3 := three(c)
		setBucket(t, n, "b", wire.BucketChange{W: new(wire.QuorumAll), PW: new(wire.QuorumAll)})
		c.Stop(n3)
		w := watchBucket(t, n, "b") // it writes too, but no key
		parts := increments(n, "b", 1, 2)
		coordinator, prepared := coordinatorAt(t, n), 0
		send := coordinator.Commands
		coordinator.Commands = func(ctx context.Context, calls []wire.Call, each func(int, []byte, error)) {
			send(ctx, calls, func(i int, reply []byte, err error) {
				if codec.OpPrepare.Is(calls[i].Body) && err == nil {
					prepared++
				}
				each(i, reply, err)
			})
		}
		if _, err := coordinator.Run(t.Context(), parts); !errors.Is(err, client.ErrQuorum) || prepared < len(parts) {
			t.Errorf("the coordinator knows %d locks, and ends with %v", prepared, err)
		}
		wantParts(t, n, "11", parts...)
		wantChanges(t, w, fmt.Sprintf("incrby %s 1", parts[0].Key), fmt.Sprintf("incrby %s 1", parts[1].Key))
	})
}

package random

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
)

// A haul is a key of the relay with one long task. Each episode has one, and a planned change has many.

// haul is the state of such a key.
type haul struct {
	Newest   int64   // the number of the latest try that has run a command
	Earlier  []int64 // those of all commands so far
	Outcomes int
	Wrong    []string
}

// haulOrder is the arguments of the task.
type haulOrder struct {
	Number int64
	Takes  time.Duration
}

var (
	beginHaul = typed.Command[haulOrder, none]{Service: relayName, Name: "begin haul"}
	haulRuns  = typed.Command[int64, none]{Service: relayName, Name: "haul runs", Internal: true}
	haulDone  = typed.Command[none, none]{Service: relayName, Name: "haul done", Internal: true}
	showHaul  = typed.Query[none, haul]{Service: relayName, Name: "show haul"}
	hauling   = typed.Task[haulOrder, none]{Service: relayName, Name: "haul", Then: haulDone, AtOnce: 100}

	lastHaul  atomic.Int64 // of all runs in the process
	haulTries sync.Map     // how many have begun, by Number
)

func triesOfHaul(number int64) *atomic.Int64 {
	count, _ := haulTries.LoadOrStore(number, new(atomic.Int64))
	return count.(*atomic.Int64)
}

func haulMethods() typed.Methods {
	return typed.Methods{
		beginHaul.By(func(tx *ringcore.Tx, o haulOrder) (none, error) { return none{}, hauling.Start(tx, o) }),
		hauling.By(onHaul),
		haulRuns.By(typed.Update(func(_ *ringcore.Tx, h *haul, try int64) (none, error) {
			superseded := try != h.Newest && slices.Contains(h.Earlier, try)
			if superseded || h.Outcomes > 0 {
				h.Wrong = append(h.Wrong, fmt.Sprintf("try %d has run a command after try %d and %d outcomes", try, h.Newest, h.Outcomes))
			}
			h.Newest = try
			h.Earlier = append(h.Earlier, try)
			return none{}, nil
		})),
		haulDone.By(typed.Update(func(_ *ringcore.Tx, h *haul, _ none) (none, error) {
			h.Outcomes++
			return none{}, nil
		})),
		showHaul.By(func(tx *ringcore.Tx, _ none) (haul, error) {
			h, _, err := typed.Records[haul]{}.Get(tx, tx.Key())
			return h, err
		}),
	}
}

// onHaul reports a few times, also after its context has ended.
func onHaul(ctx context.Context, _ typed.Run, o haulOrder) (none, error) {
	const reports = 4
	try := triesOfHaul(o.Number).Add(1)
	for range reports {
		_, _ = haulRuns.FromTask(context.WithoutCancel(ctx), try) // the haul notes one that should have failed
		system.Sleep(ctx, o.Takes/reports)
	}
	return none{}, ctx.Err()
}

// beginHauls begins n hauls in a healthy cluster. Each is shorter than the grace of a drain.
func (r *run) beginHauls(n int) {
	for range n {
		o := haulOrder{Number: lastHaul.Add(1), Takes: testcluster.Between(r.rand, time.Second, 20*time.Second)}
		_, err := beginHaul.Do(r.t.Context(), r.running(), haulKey(len(r.hauls)), o)
		r.c.Must(err)
		r.hauls = append(r.hauls, o.Number)
	}
}

func haulKey(i int) string { return fmt.Sprint("haul ", i) }

// wantHauled waits for the hauls from the first on. Each has one outcome, and its tries have not interleaved.
func (r *run) wantHauled(first int) {
	for i := first; i < len(r.hauls); i++ {
		testcluster.Eventually(r.t, haulKey(i), func() error {
			h, err := showHaul.Do(r.t.Context(), r.running(), haulKey(i), none{})
			if err == nil && (h.Outcomes != 1 || len(h.Wrong) > 0) {
				return fmt.Errorf("%d outcomes, wrong %q", h.Outcomes, h.Wrong)
			}
			return err
		})
	}
}

// plannedChange makes a change without any fault. No task may begin twice.
func (r *run) plannedChange() {
	first := len(r.hauls)
	r.beginHauls(8)
	r.load.SetPause(time.Second)
	switch kind := r.rand.IntN(5); {
	case kind == 0 && len(r.Members()) < disturbance.MaxNodes:
		r.stageJoin()
		r.insist("commit the plan", r.CommitPlan)
	case kind == 1 && len(r.Members()) > max(3, r.Replicas):
		r.commit(admin.ChangeRequest{Kind: "leave", Node: r.retire().Name()})
	case kind == 2 && r.partitions() < disturbance.MaxPartitions:
		r.commit(admin.ChangeRequest{Kind: "set", Partitions: new(2 * r.partitions())})
		r.awaitResize()
	case kind == 3:
		r.commit(admin.ChangeRequest{Kind: "replace", Old: r.retire().Name(), New: r.stageJoin().Name()})
	default:
		n := r.running()
		r.c.Must(n.Admin().Drain(r.t.Context(), true))
		r.beginHauls(4) // their leaders hand back after the restart
		r.c.Restart(n)
	}
	r.wantHauled(first)
	for i, number := range r.hauls[first:] {
		if n := triesOfHaul(number).Load(); n != 1 {
			r.t.Errorf("%s has begun %d times through a planned change", haulKey(first+i), n)
		}
	}
}

// retire returns a random member, which is about to leave.
func (r *run) retire() *node.Node {
	n := r.member()
	r.Retire(n)
	return n
}

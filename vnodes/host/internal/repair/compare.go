package repair

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/env"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/transfer"
)

// comparer compares this node's replicas with others and merges what differs.
type comparer struct {
	*env.Env
	Needs
	losses *losses
	rate   *env.Throttle
	served atomic.Int32 // running comparisons that other nodes drive
	counts compareCounts

	mu   sync.Mutex
	busy map[ring.Partition]bool      // this node is driving a comparison of it
	last map[ring.Partition]time.Time // when it was last compared
}

// compareCounts count since the manager was opened.
type compareCounts struct {
	done, failed, compared, sent, received atomic.Int64
}

func (c *compareCounts) add(t CompareTally) {
	c.compared.Add(t.Compared)
	c.sent.Add(t.Sent)
	c.received.Add(t.Received)
}

// compareOutcome is the result of comparing a partition.
type compareOutcome struct {
	gen     ring.Gen // of the replicas
	without []string // the services that are left out
	tally   CompareTally
	young   int64         // differing records that were too recent to judge
	missed  []ring.NodeID // replicas that are down or catching up
	settled bool          // the last pass moved nothing
}

// whole reports whether all replicas were compared and found equal in the end.
func (o *compareOutcome) whole() bool { return o.settled && len(o.missed) == 0 }

// compare compares p by hash trees, for all services but those in without, and with every replica that is up.
func (cp *comparer) compare(p ring.Partition, without ...string) (o compareOutcome, err error) {
	leave, err := cp.lock(p)
	if err != nil {
		return o, err
	}
	defer leave()
	r := cp.Slots.Ring()
	o.gen = r.Gen(p)
	o.without = without
	if r.Place(p, cp.Node) < 0 {
		return o, nil
	}
	d := cp.newJob(transfer.KindCompare, p)
	defer cp.Jobs.Hide(d)
	if err := cp.converge(d, r, p, false, &o); err != nil {
		cp.counts.failed.Add(1)
		return o, err
	}
	if len(without) == 0 {
		cp.compared(p)
	}
	o.settled = o.settled && cp.Slots.Ring().Gen(p) == o.gen
	return o, nil
}

// compareAll compares every record of p, whatever the hash trees say.
func (cp *comparer) compareAll(p ring.Partition, o *compareOutcome) error {
	r := cp.Slots.Ring()
	if r.Place(p, cp.Node) < 0 {
		return fmt.Errorf("it has left this node")
	}
	if err := cp.checkOwn(r, p); err != nil {
		return err
	}
	leave, err := cp.lock(p)
	if err != nil {
		return err
	}
	defer leave()
	d := cp.newJob(transfer.KindRepair, p)
	d.Total.Store(cp.records(r, p))
	cp.Jobs.Show(d)
	defer cp.Jobs.Hide(d)
	if err := cp.converge(d, r, p, true, o); err != nil {
		return err
	}
	if len(o.missed) == len(r.Assignments[p].Replicas)-1 && len(o.missed) > 0 {
		return fmt.Errorf("none of its other replicas can be reached")
	}
	cp.compared(p)
	return nil
}

var errAwaitsOperator = errors.New("too many replicas have lost their records: put those back, or see ringcore cluster accept-loss")

// checkOwn fails unless this node's slots of p have their records. A comparison shows that only where there is another replica.
func (cp *comparer) checkOwn(r *ring.Ring, p ring.Partition) error {
	if slices.ContainsFunc(cp.losses.Losses(), func(l Loss) bool { return l.Partition == p }) {
		return errAwaitsOperator
	}
	for _, svc := range cp.Services {
		if svc.PlacedOn(r, p, cp.Node) && cp.Slots.Damaged(svc.Slot(p)) {
			return fmt.Errorf("its file of service %s is damaged or missing, and is not rebuilt yet", svc.Name)
		}
	}
	return nil
}

// records is how many records this node has of p.
func (cp *comparer) records(r *ring.Ring, p ring.Partition) (n int64) {
	for _, svc := range cp.Services {
		if !svc.PlacedOn(r, p, cp.Node) {
			continue
		}
		if v, werr := cp.Slots.Open(svc, p, 0); werr == nil {
			n += v.Store.Glance().Records
		}
	}
	return n
}

// converge repeats compareOnce until nothing moves, MergeRounds times at most. With full the
// first pass reads every record.
func (cp *comparer) converge(d *transfer.Job, r *ring.Ring, p ring.Partition, full bool, o *compareOutcome) error {
	for round := range MergeRounds {
		t, missed, err := cp.compareOnce(d, r, p, full && round == 0, o.without)
		o.tally.add(t)
		o.young = t.young
		o.missed = missed
		if err != nil {
			return err
		}
		o.settled = t.Moved() == 0
		if o.settled {
			return nil
		}
		cp.Log.Info("replicas differed", "partition", p, "sent", t.Sent, "received", t.Received)
	}
	return nil
}

// compareOnce compares p with each other replica, once. missed are those that are
// down or catching up.
func (cp *comparer) compareOnce(d *transfer.Job, r *ring.Ring, p ring.Partition, full bool, without []string) (all CompareTally, missed []ring.NodeID, err error) {
	for i, x := range r.Assignments[p].Replicas {
		if x.Node == cp.Node {
			continue
		}
		if x.CatchingUp || !cp.Config.Up(x.Node) {
			missed = append(missed, x.Node)
			continue
		}
		var services []*service.Service
		for _, svc := range cp.Services {
			if i < svc.Replicas(r) && svc.PlacedOn(r, p, cp.Node) && !slices.Contains(without, svc.Name) {
				services = append(services, svc)
			}
		}
		if !full {
			err = errors.Join(err, cp.settleWith(services, p, x.Node))
		}
		if !full && len(services) > 1 {
			var failed error
			services, failed = cp.differing(services, p, x.Node)
			err = errors.Join(err, failed)
		}
		for _, svc := range services {
			t, failed := cp.compareWith(d, svc, p, x.Node, full)
			all.add(t)
			err = errors.Join(err, failed)
		}
	}
	return all, missed, err
}

// lock makes the caller the only one here that drives a comparison of p.
func (cp *comparer) lock(p ring.Partition) (leave func(), err error) {
	cp.mu.Lock()
	defer cp.mu.Unlock()
	if cp.busy[p] {
		return nil, fmt.Errorf("partition %d is being compared already", p)
	}
	cp.busy[p] = true
	return func() {
		cp.mu.Lock()
		defer cp.mu.Unlock()
		delete(cp.busy, p)
	}, nil
}

// compared notes that p was compared with all that are up.
func (cp *comparer) compared(p ring.Partition) {
	cp.counts.done.Add(1)
	cp.mu.Lock()
	defer cp.mu.Unlock()
	cp.last[p] = cp.Now()
}

// lastCompared is when this node last compared its replica with all others that were up.
func (cp *comparer) lastCompared() map[ring.Partition]time.Time {
	r := cp.Slots.Ring()
	cp.mu.Lock()
	defer cp.mu.Unlock()
	maps.DeleteFunc(cp.last, func(p ring.Partition, _ time.Time) bool { return r.Place(p, cp.Node) < 0 })
	return maps.Clone(cp.last)
}

// newJob makes the job that shows a comparison's progress.
func (cp *comparer) newJob(kind ring.StepKind, p ring.Partition) *transfer.Job {
	return transfer.NewJob(cp.Env, journal.Session{Step: ring.Step{Kind: kind, Partition: p, From: cp.Node}}, "compare")
}

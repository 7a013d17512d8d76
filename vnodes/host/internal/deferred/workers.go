package deferred

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/operator"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
)

// This file is what a runner does for the tries on workers, and what the node's exchange asks of the host. standin.go has
// the tries themselves.

// maxAdoptions bounds the claims that wait for a runner's next step. A worker asks again for any that is left out.
const maxAdoptions = 1024

// isServed reports whether the tasks of a class may start, as far as workers are concerned.
func (r *runner) isServed(class tasks.Class) bool {
	return !class.Remote || r.Workers.Serves(r.kindOfClass(class))
}

func (r *runner) kindOfClass(class tasks.Class) exchange.Kind {
	return exchange.Kind{Service: r.v.Service.Name, Task: class.Name, Queue: class.Queue}
}

// workerTimeout returns the WorkerTimeout for the claim of a new try; 0 for the default.
func (r *runner) workerTimeout(policy *taskcall.Policy) time.Duration {
	if policy.WorkerTimeout <= work.LossTime {
		return 0
	}
	if r.Config.Capability(work.TimeoutCapability) > 0 {
		return min(policy.WorkerTimeout, taskcall.Forever)
	}
	r.Warnings.Raise(r.v.Service.Name, nil, vnodes.Warning{
		Kind: "worker_timeout_ignored", Subject: policy.Name, Lasts: time.Minute,
		Text: "tries of the task " + policy.Name + " begin without its WorkerTimeout, and are given up after 30 s of silence, because a " +
			"member lacks the capability " + work.TimeoutCapability + ": upgrade all members, or restart them without --hold",
	})
	return 0
}

// forgetWithdrawn returns the task of a stand-in that has got no poll to the backlog.
func (ts *startedTasks) forgetWithdrawn(t *taskTry) {
	ts.backlog.Notice(min(t.call.Time, t.movedTo))
	delete(ts.tries, t.call.Identity())
	if l := ts.limited[t.class]; l != nil {
		l.withdrawn = time.Now()
	}
}

// lacksWorkers reports whether a class with a Limit should leave the permits to others: no worker has a free slot for it, or
// it has just had more permits than there were slots.
func (r *runner) lacksWorkers(class tasks.Class, l *limitedClass) bool {
	return class.Remote && (time.Since(l.withdrawn) < recheck || !r.Workers.HasFreeSlot(r.kindOfClass(class)))
}

// followWorkers asks for permits, or stops that, as soon as workers get or lose their free slots.
func (r *runner) followWorkers() {
	ts := r.tasks
	if ts == nil || len(ts.limited) == 0 {
		return
	}
	for class, l := range ts.limited {
		l.lacksWorkers = r.lacksWorkers(class, l)
	}
	ts.askForPermits(ts.mayAsk)
}

// findAdoptions looks up the claims for which workers have asked. A scan would find them too, but there is none while
// the service is paused or the node drains, and a long backlog may lie before them.
func (s *taskStep) findAdoptions(store calls.Store) error {
	for _, claim := range s.adopt {
		c, found, err := tasks.Claimed(store, claim)
		if err != nil {
			return err
		}
		if _, runs := s.Running[c.Identity()]; found && !runs {
			s.Running[c.Identity()] = c.Time
			s.adopted = append(s.adopted, c)
		}
	}
	return nil
}

// startAdopted starts the stand-ins for the tasks of findAdoptions.
func (r *runner) startAdopted(s *taskStep) {
	for i := range s.adopted {
		c := &s.adopted[i]
		entry := &tries.Try{Began: r.partition(), Task: c.Identity(), Bucket: c.Bucket, Key: c.Key}
		t := newTry(r, c, entry, s.tenure)
		r.launch(t, newStandIn(t))
	}
}

// locate returns the service and the task that a claim names, with only the fields of the record's key.
func (d *Part) locate(claim exchange.Claim) (*service.Service, calls.Call, error) {
	svc := d.env.Services[wire.ServiceID(claim.Service)]
	if svc == nil { // as during the service's rollout. The request is not at fault
		return nil, calls.Call{}, wire.Errorf(wire.Unavailable, "this node does not run the service: send the request again, to another")
	}
	if !hidden.Tasks.Has(claim.Record) {
		return nil, calls.Call{}, exchange.ErrNoHandle
	}
	task, err := calls.ParseKey(claim.Record)
	if err != nil {
		return nil, task, exchange.ErrNoHandle
	}
	return svc, task, nil
}

// AdoptTry implements exchange.Host.
func (d *Part) AdoptTry(claim exchange.Claim) {
	svc, task, err := d.locate(claim)
	if err != nil {
		return
	}
	v := d.slots.Get(svc, d.slots.Ring().Locate(task.Bucket, task.Key))
	d.mu.Lock()
	r := d.runners[v]
	d.mu.Unlock()
	if r == nil { // the replica has no tasks, or has yet to be searched
		return
	}
	r.post(func(n *news) {
		if len(n.adopt) < maxAdoptions {
			n.adopt = append(n.adopt, tasks.Try{Key: claim.Record, Token: claim.Token})
		}
	})
}

// StandingOf implements exchange.Host.
func (d *Part) StandingOf(ctx context.Context, claim exchange.Claim) (exchange.Standing, error) {
	receipt, err := d.relayForWorker(ctx, claim, tasks.Relay{})
	switch {
	case receipt.Lost:
		return exchange.GivenUp, err
	case len(receipt.Fenced) > 0:
		return exchange.Over, err
	}
	return exchange.Claimed, err
}

// RunForWorker implements exchange.Host.
func (d *Part) RunForWorker(ctx context.Context, claim exchange.Claim, number uint64, command []byte) (work.Receipt, error) {
	if len(command) > calls.MaxBody {
		return work.Receipt{}, errLargeCommand(command)
	}
	receipt, err := d.relayForWorker(ctx, claim, tasks.Relay{Numbered: &tasks.Numbered{Number: number, Command: command}})
	switch {
	case err != nil:
		return work.Receipt{}, err
	case len(receipt.Fenced) > 0:
		return work.Receipt{Over: true}, nil
	case !receipt.Ran:
		return work.Receipt{}, wire.Errorf(wire.Unavailable, "the command has not run, because the service is paused, its partition is busy, "+
			"or the try has sent a higher number: send it again")
	case receipt.Code != wire.OK:
		return work.Receipt{Error: work.FailureOf(&wire.Error{Code: receipt.Code, Message: string(receipt.Reply)})}, nil
	}
	return work.Receipt{ReplyBase64: append([]byte{}, receipt.Reply...)}, nil
}

// relayForWorker sends a relay to the leader of a claim's partition. An empty one only checks the claim.
func (d *Part) relayForWorker(ctx context.Context, claim exchange.Claim, request tasks.Relay) (receipt tasks.Receipt, _ error) {
	svc, task, err := d.locate(claim)
	if err != nil {
		return receipt, err
	}
	current := d.env.Config.Rings.Ring()
	request.Partitions = current.Q()
	request.Tries = []tasks.Try{{Key: claim.Record, Token: claim.Token}}
	call := operator.Probe(current, current.Locate(task.Bucket, task.Key))
	if call.Body, err = request.Encode(); err != nil {
		return receipt, err
	}
	reply, err := d.env.Config.Command(ctx, svc.Name, call)
	if err != nil { // whatever its code, it is no fault of the request, which may be repeated
		return receipt, wire.Errorf(wire.Unavailable, "the partition's leader has not answered, so send the request again: %v", err)
	}
	return receipt, json.Unmarshal(reply, &receipt)
}

// remoteStock counts the tasks of one kind that are due and wait for a worker.
type remoteStock struct {
	tasks    int64
	firstDue uint64
}

// addRemote counts a task that is due, if it waits for a worker.
func (n *count) addRemote(c *calls.Call) {
	svc := n.r.v.Service
	policy, _ := svc.TaskPolicy(c.Body) // no worker runs a task that this release lacks
	if !tasks.ClassOf(c, &policy).Remote {
		return
	}
	kind := n.r.kindOf(c, &policy)
	stock := n.remote[kind]
	n.remote[kind] = remoteStock{tasks: stock.tasks + 1, firstDue: earlier(stock.firstDue, c.Time)}
}

// Unserved returns the due tasks in this node's share of the partitions for which no worker asks, as of their last count.
func (d *Part) Unserved() (all []exchange.Unserved) {
	if !d.env.Workers.Informed() {
		return nil
	}
	d.mu.Lock()
	runners := slices.Collect(maps.Values(d.runners))
	d.mu.Unlock()
	sums := make(map[exchange.Kind]remoteStock)
	for _, r := range runners {
		counted := r.counting.remote.Load()
		if counted == nil || len(*counted) == 0 || !d.reports(r.v) {
			continue
		}
		for kind, stock := range *counted {
			sums[kind] = remoteStock{tasks: sums[kind].tasks + stock.tasks, firstDue: earlier(sums[kind].firstDue, stock.firstDue)}
		}
	}
	now := d.env.Now()
	for _, kind := range slices.SortedFunc(maps.Keys(sums), exchange.CompareKinds) {
		if stock := sums[kind]; !d.env.Workers.Serves(kind) {
			oldest := max(now.Sub(time.UnixMicro(int64(stock.firstDue))), 0)
			all = append(all, exchange.Unserved{Service: kind.Service, Task: kind.Task, Queue: kind.Queue, Waiting: stock.tasks, Oldest: oldest})
		}
	}
	return all
}

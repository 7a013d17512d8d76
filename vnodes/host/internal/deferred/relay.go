package deferred

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/operator"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// A try (an attempt of a task) is detached once its replica has stopped leading, or its runner has ended. The try keeps
// running, even if its vnode or host is closed. It reaches the current leader by relays: requests through the router.
// They carry its commands, its outcome, or its claim, which marks it in the task's record as the only valid try.
const (
	// relayTimeout limits one request.
	relayTimeout = 5 * time.Second
	// claimPatience is how long a detached try keeps running while no leader confirms its claim.
	claimPatience = 10 * time.Second
	// outcomePatience is how long a detached try keeps trying to send its outcome to a leader.
	outcomePatience = time.Minute
	// oneWayPatience is how long a try keeps sending its outcome while a one-way link may make the leader wait for it
	// in vain. It is not zero, because a recovering link may seem one-way for a moment.
	oneWayPatience = 3 * time.Second
	// restartPatience replaces the three limits above while the partition has no majority without a draining node. It
	// is long enough for that machine to reboot.
	restartPatience = 10 * time.Minute
	// stopPatience is how long a node that stops waits for an outcome to be stored.
	stopPatience = time.Second
)

var errNoRelays = wire.Errorf(wire.NotSupported, "some members take no relays")

// refusesRelays reports whether err says that repeating a relay is useless: a member runs a release without relays, or
// the cluster is not the primary site.
func refusesRelays(err error) bool {
	e, ok := errors.AsType[*wire.Error](err)
	return ok && (e.Code == wire.NotSupported || e.Code == wire.Refused)
}

func (t *taskTry) isDetached() bool {
	select {
	case <-t.detached:
		return true
	default:
		return false
	}
}

// relay sends a request for tries of one partition to its leader, and cancels the tries that the leader reports as no
// longer valid.
func (r *runner) relay(ctx context.Context, request tasks.Relay, of ...*taskTry) (receipt tasks.Receipt, err error) {
	current := r.Config.Rings.Ring()
	p := r.Tries.Locate(of[0].entry, current.Q())
	request.Partitions = p.Of
	for _, t := range of {
		if !t.isPortable() {
			return receipt, errNoRelays
		}
		if r.Tries.Locate(t.entry, p.Of) == p { // after a resize, some of the tries may belong to another partition
			request.Tries = append(request.Tries, tasks.Try{Key: t.key, Token: t.token()})
		}
	}
	call := operator.Probe(current, p.Number)
	if call.Body, err = request.Encode(); err != nil {
		return receipt, err
	}
	ctx, cancel := context.WithTimeout(ctx, r.Wait(relayTimeout, roundtrip.Hold))
	defer cancel()
	reply, err := r.Config.Command(ctx, r.v.Service.Name, call)
	if err == nil {
		err = json.Unmarshal(reply, &receipt)
	}
	for _, t := range of {
		if slices.Contains(receipt.Replaced, t.token()) {
			t.retried.Store(true)
		}
		if slices.Contains(receipt.Fenced, t.token()) {
			t.end()
		}
	}
	return receipt, err
}

// isPortable reports whether the try may outlast a change of leader: all members supported relays when it began, and
// still do.
func (t *taskTry) isPortable() bool { return t.tenure.relays && t.r.relays() }

// keepClaims renews the claims of detached tries periodically. The replies are how a try learns that its task was
// cancelled. It returns when all the tries have ended.
func (r *runner) keepClaims(detached []*taskTry) {
	for _, t := range detached {
		t.confirm()
		if !t.isPortable() {
			t.end()
		}
	}
	for {
		detached = slices.DeleteFunc(detached, func(t *taskTry) bool { return t.ctx.Err() != nil })
		if len(detached) == 0 {
			return
		}
		q := r.Config.Rings.Ring().Q()
		byPartition := make(map[tries.Partition][]*taskTry)
		for _, t := range detached {
			p := r.Tries.Locate(t.entry, q)
			byPartition[p] = append(byPartition[p], t)
		}
		var claims sync.WaitGroup
		for _, some := range byPartition {
			claims.Go(func() { r.claim(some) })
		}
		claims.Wait()
		system.Sleep(r.Tries.Ctx, recheck)
	}
}

// claim renews the claims of some tries of one partition. It cancels those that no leader has confirmed for too long,
// or all that are left if relays are refused.
func (r *runner) claim(left []*taskTry) {
	var err error
	for len(left) > 0 {
		n := 0
		for size := 0; n < len(left) && size < tasks.MaxClaimBytes; n++ {
			size += tasks.ClaimSize(&left[n].call)
		}
		if _, err = r.relay(r.Tries.Ctx, tasks.Relay{}, left[:n]...); err != nil {
			break
		}
		for _, t := range left[:n] {
			t.confirm()
		}
		left = left[n:]
	}
	for _, t := range left {
		if t.awaitsRestart() {
			t.patience = restartPatience
		}
		if refusesRelays(err) || time.Since(t.confirmed) >= t.patience {
			t.end()
		}
	}
}

func (t *taskTry) confirm() {
	t.confirmed = time.Now()
	t.patience = t.r.Wait(claimPatience, roundtrip.Request)
}

// awaitsRestart reports whether the try's partition has no majority without its draining replicas, as when it has only
// one or two. It then has no leader while they restart. A replica that is avoided for being slow counts as draining.
func (t *taskTry) awaitsRestart() bool {
	current := t.r.Config.Rings.Ring()
	p := t.r.Tries.Locate(t.entry, current.Q()).Number
	var staying, draining int
	for _, node := range append(t.r.Transfers.Others(), t.r.Node) {
		switch {
		case !t.r.v.Service.PlacedOn(current, p, node):
		case t.r.Config.Avoided(node):
			draining++
		default:
			staying++
		}
	}
	return staying <= draining
}

// awaitStored waits until this node or a later leader has committed the outcome o, or until sending it is given up. The
// try stays in the node's table until then, so that a drain waits, and no leader starts the task again unless the try is fenced.
func (t *taskTry) awaitStored(o *tasks.Outcome) {
	select {
	case <-t.taken:
		return
	case <-t.detached:
	case <-t.r.Tries.Ctx.Done():
	}
	ctx, cancel := t.outlastStop()
	defer cancel()
	select {
	case <-t.taken:
	case <-ctx.Done():
	case <-t.detached:
		t.relayOutcome(ctx, o)
	}
}

// outlastStop returns a context that ends stopPatience after the node has begun to stop.
func (t *taskTry) outlastStop() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	release := context.AfterFunc(t.r.Tries.Ctx, func() {
		system.Sleep(ctx, t.r.Wait(stopPatience, 2*roundtrip.Call))
		cancel()
	})
	return ctx, func() {
		release()
		cancel()
	}
}

func (t *taskTry) relayOutcome(ctx context.Context, o *tasks.Outcome) {
	began := time.Now()
	patience := outcomePatience
	harmless := began // the last time at which no leader was waiting for this try in vain
	backoff := system.Backoff{First: 10 * time.Millisecond, Limit: time.Second}
	for {
		err := t.offerOutcome(ctx, o)
		if err == nil {
			return
		}
		if t.awaitsRestart() {
			patience = restartPatience
		}
		givesWay := false
		if patience != restartPatience && t.holdsUpLeader(o) {
			// An interrupted task must run again anyway, so its outcome is given up at once.
			givesWay = o.Interrupted || time.Since(harmless) >= t.r.Wait(oneWayPatience, roundtrip.Call)
		} else {
			harmless = time.Now()
		}
		if givesWay || refusesRelays(err) || ctx.Err() != nil || time.Since(began) >= patience {
			t.r.Log.Info("outcome of a try not stored, so its task may begin again", "service", t.r.v.Service.Name, "err", err)
			return
		}
		backoff.Sleep(ctx)
	}
}

// holdsUpLeader reports whether a leader may be waiting for an outcome that cannot reach it. That happens over a
// one-way link: the leader can ask this node, sees the try, and so does not restart the task. In any other outage no
// leader waits, and keeping the outcome may save running the task again. No leader waits for the late success of a try
// that was abandoned as hung, either.
func (t *taskTry) holdsUpLeader(o *tasks.Outcome) bool {
	if t.abandoned && o.Succeeded {
		return false
	}
	return slices.ContainsFunc(t.r.Transfers.Others(), t.r.Config.OneWay)
}

// offerOutcome makes one attempt to send o to the leader. If the try has succeeded but is no longer valid (fenced), it
// first waits until no other try of the task runs. The task may have been cancelled, and its record then accepts any
// try's success, even while a later try is still at work.
func (t *taskTry) offerOutcome(ctx context.Context, o *tasks.Outcome) error {
	if o.Succeeded {
		receipt, err := t.r.relay(ctx, tasks.Relay{}, t)
		if err != nil || t.outputReplaced() {
			return err
		}
		if len(receipt.Fenced) > 0 {
			if err := t.standAside(ctx); err != nil {
				return err
			}
		}
	}
	_, err := t.r.relay(ctx, tasks.Relay{Outcome: o.Relayed()}, t)
	return err
}

// standAside makes a fenced try wait until no other try of its task runs. From now on, a new leader does not leave the task
// to it. Otherwise that leader would not retry the task while a later try hangs.
func (t *taskTry) standAside(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, stragglerPatience)
	defer cancel()
	t.r.Tries.StandAside(t.entry)
	if !t.awaitOtherTries(waiting) {
		return waiting.Err()
	}
	return nil
}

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

// A try is detached once its runner has lost the lead or has ended. It goes on, and sends its claim, its commands and its
// outcome through the router. Its vnode and even its host may be closed by then.
const (
	// relayTimeout limits one request.
	relayTimeout = 5 * time.Second
	// claimPatience is how long a detached try goes on while no leader confirms that it counts.
	claimPatience = 10 * time.Second
	// outcomePatience is how long a detached try offers its outcome.
	outcomePatience = time.Minute
	// oneWayPatience is for how long it may hold up a leader meanwhile. A link that returns may seem one-way for a moment.
	oneWayPatience = 3 * time.Second
	// restartPatience replaces all three once the try awaits a restart. It is long enough for a machine to reboot.
	restartPatience = 10 * time.Minute
	// stopPatience is how long a node that stops waits for an outcome to be stored.
	stopPatience = time.Second
)

var errNoRelays = wire.Errorf(wire.NotSupported, "some members take no relays")

// refusesRelays reports whether err says that no leader will take a relay: one is older, or the cluster is no primary.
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

// relay sends a request for tries of one partition to its leader, and ends those that no longer count.
func (r *runner) relay(ctx context.Context, request tasks.Relay, of ...*taskTry) (receipt tasks.Receipt, err error) {
	current := r.Config.Rings.Ring()
	p := r.Tries.Locate(of[0].entry, current.Q())
	request.Partitions = p.Of
	for _, t := range of {
		if !t.isPortable() {
			return receipt, errNoRelays
		}
		if r.Tries.Locate(t.entry, p.Of) == p { // the ring may just have been resized
			request.Tries = append(request.Tries, tasks.Try{Key: t.key, Token: t.entry.Token})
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
		if slices.Contains(receipt.Replaced, t.entry.Token) {
			t.retried.Store(true)
		}
		if slices.Contains(receipt.Fenced, t.entry.Token) {
			t.end()
		}
	}
	return receipt, err
}

// isPortable reports whether all leaders since the try's start have respected it.
func (t *taskTry) isPortable() bool { return t.tenure.relays && t.r.relays() }

// keepClaims claims the tasks of detached tries again and again, which tells them of a cancel. It returns when all have ended.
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

// claim claims the tasks of tries of one partition, and ends the tries that no leader confirms.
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

// awaitsRestart reports whether the try's partition needs a draining replica for its majority, as with one or two
// replicas. It also counts one that is avoided for being slow.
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

// awaitStored returns when the runner has taken o, or another leader has, or none can. The try stays in the node's table
// until then, so that no leader starts the task again and a drain waits.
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
	harmless := began // when the try last held up no leader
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
			givesWay = o.Interrupted || time.Since(harmless) >= t.r.Wait(oneWayPatience, roundtrip.Call) // an interruption saves no try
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

// holdsUpLeader reports whether a leader may be waiting for an outcome that cannot reach it. Over a one-way link it finds
// the try in this node's table, and so leaves the task alone. In any other outage nobody waits, and an outcome that is kept
// may save a try. Nobody waits for the late success of an abandoned try either.
func (t *taskTry) holdsUpLeader(o *tasks.Outcome) bool {
	if t.abandoned && o.Succeeded {
		return false
	}
	return slices.ContainsFunc(t.r.Transfers.Others(), t.r.Config.OneWay)
}

// offerOutcome sends o once. The record of a cancelled task has no claim that would refuse the success of a fenced try,
// so such a try first waits for the others.
func (t *taskTry) offerOutcome(ctx context.Context, o *tasks.Outcome) error {
	if o.Succeeded {
		receipt, err := t.r.relay(ctx, tasks.Relay{}, t)
		if err != nil || t.outputReplaced() {
			return err
		}
		waiting, cancel := context.WithTimeout(ctx, stragglerPatience)
		defer cancel()
		if len(receipt.Fenced) > 0 && !t.awaitOtherTries(waiting) {
			return waiting.Err()
		}
	}
	_, err := t.r.relay(ctx, tasks.Relay{Outcome: o.Relayed()}, t)
	return err
}

package cut

import (
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/vnodes/host/internal/service"
	"github.com/ringcore/ringcore/vnodes/host/internal/slot"
)

// To find a consistent moment, a round uses a hold: all nodes make new transactions and deliveries of messages wait.
// That delays the whole cluster, and does not shorten a handler that is already running. So a round ends its hold as
// soon as a slow handler is in its way, waits for that handler, and holds again. Meanwhile the nodes postpone the calls
// that they expect to be slow. They cannot foresee all of those, so after shortHolds attempts a last hold runs its full
// time.
const (
	shortHolds     = 3
	shortHoldsTime = 3 * time.Second // the total time for the short holds and the waits between them
)

// markBetweenSlowHandlers looks for a consistent moment with markQuiescent. Until end, it makes up to shortHolds
// attempts that give up when a slow handler is in the way. Then it makes one that does not.
func (r *round) markBetweenSlowHandlers(want status, end time.Time) (lacking []int, busy blame, err error) {
	for try := 0; try < shortHolds && time.Now().Before(end); try++ {
		began := time.Now()
		var blocking []*service.Service
		var blocked bool
		lacking, busy, err = r.markQuiescent(want, func(lacking []int) bool {
			blocking = r.involved(lacking)
			blocked = time.Since(began) > r.Wait(slot.SlowHandler, roundtrip.Transaction) && r.longestHandler(blocking) > 0
			return blocked
		})
		if err != nil || !blocked {
			return lacking, busy, err
		}
		if err := r.awaitHandlers(blocking, began, end); err != nil {
			return nil, nil, err
		}
	}
	return r.markQuiescent(want, func([]int) bool { return false })
}

// awaitHandlers ends the current hold, and waits, at most until end, for the slow handlers that services are running
// now. In any case it waits for as long as the hold has lasted since began, because the nodes refuse another hold until
// then.
func (r *round) awaitHandlers(services []*service.Service, began, end time.Time) error {
	if err := r.step(ask{Step: stepPoll}); err != nil {
		return err
	}
	released := time.Now()
	held := released.Sub(began)
	return r.poll(false, max(time.Until(end), held), func() (bool, error) {
		waited := time.Since(released)
		return waited > held && r.longestHandler(services) < waited, nil
	})
}

// involved returns the services to which slots belong, and those that have yet to acknowledge their messages. It omits
// a service that the last round has left out: its handler probably hangs, and is not worth waiting for.
func (r *round) involved(slots []int) []*service.Service {
	var ids []uint32
	for _, i := range slots {
		svc, _ := r.slot(i)
		ids = append(ids, svc.ID)
		for _, s := range r.reports {
			ids = append(ids, s.Awaits[i]...)
		}
	}
	return slices.DeleteFunc(r.included(ids), func(svc *service.Service) bool {
		_, lacked := lack.Find(r.Lacks, svc.Name)
		return lacked
	})
}

// longestHandler returns the age of the oldest slow handler that runs in one of services; 0 if none does.
func (r *round) longestHandler(services []*service.Service) (longest time.Duration) {
	for _, s := range r.reports {
		for _, svc := range services {
			longest = max(longest, s.Handlers[svc.ID])
		}
	}
	return longest
}

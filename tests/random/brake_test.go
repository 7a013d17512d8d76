package random

import (
	"fmt"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
)

// requestLife is how long a command of an operator's request that has failed may still arrive.
const requestLife = 10 * time.Second

// brake parks the relay's calls and retries them, under faults, and every other time during a pause. Nothing may run
// during the pause. wantRelayed finds a call that is lost, or that has run although it was parked.
func (r *run) brake() {
	paused, before := r.rand.IntN(2) == 0, 0
	if paused {
		r.insist("pause", r.setPaused(true))
		time.Sleep(time.Second + r.trips(roundtrip.Call)) // what had begun is committed
		before = r.relayRuns()
	}
	r.kickSoon()
	r.sleep(time.Millisecond, 2*time.Second)
	r.underFaults("park", r.parkRelay)
	time.Sleep(r.promised(requestLife))
	if paused {
		if runs := r.relayRuns() - before; runs != 0 {
			r.t.Errorf("%d deferred commands have run during the pause", runs)
		}
		r.underFaults("resume", r.setPaused(false))
	}
	r.underFaults("retry", r.retryRelay)
}

func (r *run) setPaused(paused bool) func(*node.Node) error {
	return func(at *node.Node) error {
		view, err := at.Admin().(admin.ServiceBrake).SetPaused(r.ctx(), relayName, paused)
		if err == nil && (view.Paused != paused || paused && len(view.Silent) > 0) {
			err = fmt.Errorf("not in force: %+v", view)
		}
		return err
	}
}

// parkRelay leaves the letters alone, whose order a retry would change.
func (r *run) parkRelay(at *node.Node) error {
	if err := r.dropQuestions(at); err != nil {
		return err
	}
	for _, method := range []string{postcard.Name, errand.Name, ringing.Name, finished.Name, lend.Name, borrowed.Name} {
		done, err := at.Admin().(admin.ServiceBrake).Withdraw(r.ctx(), relayName, admin.WithdrawRequest{All: true, Method: method}, false)
		if err != nil {
			return err
		}
		r.c.Logf("parked: %d calls of %s", done.Calls, method)
	}
	return nil
}

func (r *run) retryRelay(at *node.Node) error {
	_, err := at.Admin().(admin.ServiceOperator).Unpark(r.ctx(), relayName, admin.UnparkRequest{All: true}, false)
	return err
}

// relayRuns counts the deferred commands that have run.
func (r *run) relayRuns() (runs int) {
	r.insist("read the stations", func(at *node.Node) error {
		runs = 0
		for i := range relayKeys {
			s, err := look.Do(r.ctx(), at, fmt.Sprint(i), none{})
			if err != nil {
				return err
			}
			runs += s.Deferred
		}
		return nil
	})
	return runs
}

package matrix

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/testkit/disturbance"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// trips is the workload of branches. A trip books its legs in a pool, beside a branch that holds an option. It then cancels
// that branch, whose compensation enters the trip in the books.
type trips struct {
	*trial
	started ledger

	mu  sync.Mutex
	ids map[leg]map[string]bool // under which the provider has been asked for each
}

const (
	tripsBook book = "trips"

	tripBound    = 40 * time.Second
	legsOfATrip  = 3
	legsAtATime  = 2
	longestToAsk = 2 * time.Second
)

type trip struct {
	Number  int
	Account string // the key that has its entry
}

type leg struct{ Trip, Number int }

var (
	travel    = workflow.Workflow[trip, none]{Service: string(tripsBook), Name: "travel", Resident: true}
	enterTrip = typed.Command[entry, none]{Service: string(tripsBook), Name: "enter-trip", Internal: true}
	bookLeg   = typed.Task[leg, none]{Service: string(tripsBook), Name: "book-leg", Timeout: 10 * time.Second, Retry: typed.Retry{For: typed.Forever}}
)

func newTrips(tr *trial) workload {
	tr.program.Targets = append(tr.program.Targets, string(tripsBook))
	return &trips{trial: tr, started: ledger{what: "trip"}, ids: make(map[leg]map[string]bool)}
}

func (ts *trips) services(disturbance.Release, *testcluster.Process) []ringcore.Service {
	parts := []workflow.Part{travel.By(onTravel), enterTrip.By(onBookStep), bookLeg.By(ts.onBookLeg)}
	for _, method := range tripsBook.methods() {
		parts = append(parts, method)
	}
	return []ringcore.Service{workflow.Service(string(tripsBook), parts...)}
}

func onTravel(w *workflow.Run, t trip) (none, error) {
	option := workflow.Go(w, "option", func() (none, error) {
		w.Undo(func() error {
			return workflow.Call(w, enterTrip, t.Account, entry{What: "trip", Number: t.Number}).Err()
		})
		return w.After(24 * time.Hour).Wait()
	})
	booked := 0
	for i := range legsOfATrip {
		if err := w.Until(func() bool { return i-booked < legsAtATime }); err != nil {
			return none{}, err
		}
		workflow.Go(w, fmt.Sprint("leg ", i), func() (none, error) {
			defer func() { booked++ }()
			return workflow.Do(w, bookLeg, leg{t.Number, i}).Wait()
		})
	}
	err := w.Until(func() bool { return booked == legsOfATrip })
	option.Cancel()
	return none{}, err
}

func (ts *trips) onBookLeg(ctx context.Context, run typed.Run, l leg) (none, error) {
	takes, err := ts.program.Provider.Connect("", testcluster.Between(ts.rand, time.Millisecond, longestToAsk))
	if err != nil {
		return none{}, err
	}
	ts.mu.Lock()
	if ts.ids[l] == nil {
		ts.ids[l] = make(map[string]bool)
	}
	ts.ids[l][run.ID] = true
	ts.mu.Unlock()
	if !system.Sleep(ctx, takes) {
		return none{}, ctx.Err()
	}
	return none{}, nil
}

func (ts *trips) start() {
	ts.every(3*time.Second, func() {
		ts.started.place(0, func(number int) error {
			return ts.call(func(ctx context.Context, on *node.Node) error {
				return travel.Start(ctx, on, fmt.Sprint("trip ", number), trip{number, ts.key()})
			})
		})
	})
}

func (ts *trips) judge() []complaint {
	var cs complaints
	if _, ok := ts.read(tripsBook, &cs, &ts.started); !ok {
		return cs.list()
	}
	s := ts.standards(string(tripsBook), tripBound, always(ts.mayStop() || ts.troublesProvider()))
	s.missing = isStuck
	ts.started.judge(s, &cs)

	ts.mu.Lock()
	defer ts.mu.Unlock()
	for number, order := range ts.started.orders {
		for i := 0; len(order.effects) > 0 && i < legsOfATrip; i++ {
			if ids := ts.ids[leg{number, i}]; len(ids) != 1 {
				cs.add(isWrong, "leg %d of trip %d was booked under %d IDs", i, number, len(ids))
			}
		}
	}
	return cs.list()
}

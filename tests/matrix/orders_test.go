package matrix

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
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

// orders is the workload of workflows. A checkout reserves, pays and ships, and every third is declined and undone. An inbox
// is a run with a Timeout that works through the signals of its key, and is started by them. It ignores that timeout, which
// must stop it all the same.
type orders struct {
	*trial
	checkouts, signals ledger
	executions         sync.Map // of the checkouts whose start was acknowledged, by their numbers
	searches           searches
}

const (
	ordersBook book = "orders"

	checkoutBound = 35 * time.Second
	signalBound   = 35 * time.Second
	inboxTimeout  = 10 * time.Second
)

type purchase struct {
	Number  int
	Account string // the key that has its entries
}

func (p purchase) isDeclined() bool { return p.Number%3 == 2 }

// An item is a signal for an inbox.
type item struct {
	Number int
	Takes  time.Duration
}

var (
	checkout    = workflow.Workflow[purchase, int]{Service: string(ordersBook), Name: "checkout"}
	shipment    = workflow.Workflow[purchase, none]{Service: string(ordersBook), Name: "shipment"}
	inbox       = workflow.Workflow[none, none]{Service: string(ordersBook), Name: "inbox", Rerun: true, StopOnCancel: true, Timeout: inboxTimeout}
	spareRun    = workflow.Workflow[disturbance.Fate, none]{Service: string(ordersBook), Name: "spare"}
	arrived     = workflow.Signal[item]{Service: string(ordersBook), Name: "arrived"}
	bookStep    = typed.Command[entry, none]{Service: string(ordersBook), Name: "book", Internal: true}
	checkCredit = typed.Command[purchase, none]{Service: string(ordersBook), Name: "check-credit", Internal: true}
	pay         = typed.Task[purchase, int]{Service: string(ordersBook), Name: "pay", Timeout: 10 * time.Second, Retry: typed.Retry{For: typed.Forever}}
	hopeless    = typed.Task[none, none]{Service: string(ordersBook), Name: "hopeless", Retry: typed.Retry{Tries: 1}}
	errNoCash   = typed.NewError("declined", 402)
)

func newOrders(tr *trial) workload {
	tr.program.Targets = append(tr.program.Targets, string(ordersBook))
	tr.program.Workflow.Service, tr.program.Workflow.Name = spareRun.Service, spareRun.Name
	return &orders{trial: tr, checkouts: ledger{what: "checkout"}, signals: ledger{what: "signal"}}
}

func (o *orders) services(disturbance.Release, *testcluster.Process) []ringcore.Service {
	parts := []workflow.Part{
		checkout.By(onCheckout), shipment.By(onShipment), inbox.By(onInbox), spareRun.By(onSpareRun), arrived,
		bookStep.By(onBookStep), checkCredit.By(onCheckCredit), pay.By(o.onPay),
		hopeless.By(func(context.Context, typed.Run, none) (none, error) { return none{}, errors.New("it never works") }),
	}
	for _, method := range ordersBook.methods() {
		parts = append(parts, method)
	}
	return []ringcore.Service{workflow.Service(string(ordersBook), parts...)}
}

func onBookStep(tx *ringcore.Tx, e entry) (none, error) {
	return none{}, enter(tx, newEntry(e.What, e.Number))
}

func onCheckCredit(_ *ringcore.Tx, p purchase) (none, error) {
	if p.isDeclined() {
		return none{}, errNoCash
	}
	return none{}, nil
}

func (p purchase) book(w *workflow.Run, what string) error {
	return workflow.Call(w, bookStep, p.Account, entry{What: what, Number: p.Number}).Err()
}

// onCheckout books "reservation" first, and "checkout" last: when it has shipped, or has undone the reservation.
func onCheckout(w *workflow.Run, p purchase) (int, error) {
	w.Label("customer", customerOf(p.Number))
	w.Label("stage", "new")
	if err := p.book(w, "reservation"); err != nil {
		return 0, err
	}
	w.Undo(func() error {
		w.Label("stage", "undone")
		return p.book(w, "checkout")
	})
	if err := workflow.Call(w, checkCredit, p.Account, p).Err(); err != nil {
		return 0, err
	}
	receipt, err := workflow.Do(w, pay, p).Wait()
	if err != nil {
		return 0, err
	}
	w.Label("stage", "paid")
	return receipt, workflow.Child(w, shipment, w.Key()+" shipment", p).Err()
}

func onShipment(w *workflow.Run, p purchase) (none, error) {
	if err := w.After(2 * time.Second).Err(); err != nil {
		return none{}, err
	}
	return none{}, p.book(w, "checkout")
}

func (o *orders) onPay(ctx context.Context, _ typed.Run, p purchase) (int, error) {
	takes, err := o.program.Provider.Connect("", 2*time.Second)
	switch {
	case err != nil:
		return 0, err
	case !system.Sleep(ctx, takes):
		return 0, ctx.Err()
	}
	return -p.Number, nil
}

func onInbox(w *workflow.Run, _ none) (none, error) {
	for {
		it, err := arrived.Next(w).Wait()
		if err != nil {
			return none{}, err
		}
		_, err = workflow.Update(w, "note", func(entries *[]entry) (none, error) {
			*entries = append(*entries, newEntry("signal", it.Number))
			return none{}, nil
		})
		if err != nil {
			return none{}, err
		}
		if it.Takes > 0 && w.After(it.Takes).Err() != nil { // the cancel lasts, so this step must not begin
			workflow.Call(w, bookStep, w.Key(), entry{What: "step after a timeout", Number: it.Number})
		}
	}
}

func onSpareRun(w *workflow.Run, fate disturbance.Fate) (none, error) {
	if fate.Fails {
		return workflow.Do(w, hopeless, none{}).Wait()
	}
	w.Undo(func() error { return w.After(time.Hour).Err() })
	return w.After(time.Hour).Wait()
}

func checkoutKey(number int) string { return fmt.Sprint("checkout ", number) }

func (o *orders) start() {
	o.every(2*time.Second, func() {
		o.checkouts.place(0, func(number int) error {
			return o.call(func(ctx context.Context, on *node.Node) error {
				return o.beginCheckout(ctx, on, purchase{number, o.key()})
			})
		})
	})
	o.every(5*time.Second, o.searchAtRandom)
	o.every(4*time.Second, func() {
		key := fmt.Sprint("inbox ", o.rand.IntN(1<<20))
		// The first item outlasts the run's Timeout, so a successor must read the others.
		for _, takes := range []time.Duration{2 * inbox.Timeout, 0, 0, 0, 0} {
			o.signals.place(0, func(number int) error {
				return o.call(func(ctx context.Context, on *node.Node) error {
					return workflow.SendOrStart(ctx, on, key, arrived, item{number, takes}, inbox, none{})
				})
			})
		}
	})
}

// beginCheckout names its run, except during an upgrade.
func (o *orders) beginCheckout(ctx context.Context, on *node.Node, p purchase) error {
	begun, err := checkout.Begin(ctx, on, checkoutKey(p.Number), p)
	switch {
	case errors.Is(err, ringcore.ErrNotSupported):
		return checkout.Start(ctx, on, checkoutKey(p.Number), p)
	case err == nil:
		o.executions.Store(p.Number, begun.Execution)
	}
	return err
}

func (o *orders) judge() []complaint {
	var cs complaints
	entries, ok := o.read(ordersBook, &cs, &o.checkouts, &o.signals)
	if !ok {
		return cs.list()
	}
	s := o.standards(string(ordersBook), checkoutBound, always(o.mayStop() || o.troublesProvider()))
	s.missing = isStuck // a run that is gone has no result
	o.checkouts.judge(s, &cs)
	s = o.standards(string(ordersBook), signalBound, always(o.mayStop()))
	s.missing = isLost // each inbox has long timed out
	o.signals.judge(s, &cs)

	reservations := make(map[int]int)
	for _, e := range entries {
		switch e.What {
		case "reservation":
			reservations[e.Number]++
		case "step after a timeout":
			if o.cancelsLast() {
				cs.add(isWrong, "the inbox with signal %d has begun a step after its timeout", e.Number)
			}
		}
	}
	for number, order := range o.checkouts.orders {
		if len(order.effects) == 0 {
			continue
		}
		if reservations[number] != 1 {
			cs.add(isWrong, "checkout %d has reserved %d times", number, reservations[number])
		}
		o.judgeResult(purchase{Number: number}, &cs)
	}
	o.judgeSearches(&cs)
	return cs.list()
}

// cancelsLast is false if the cell has run a release of Ringcore without StopOnCancel.
func (o *orders) cancelsLast() bool {
	return !slices.ContainsFunc(o.moves, func(m move) bool { return strings.HasSuffix(m.row.Name, " of Ringcore") })
}

func (o *orders) judgeResult(p purchase, cs *complaints) {
	run := checkout
	if execution, known := o.executions.Load(p.Number); known {
		run = checkout.Only(execution.(string))
	}
	err := o.await(func() error {
		return o.call(func(ctx context.Context, on *node.Node) error {
			receipt, err := run.Result(ctx, on, checkoutKey(p.Number))
			if p.isDeclined() && errors.Is(err, errNoCash) || !p.isDeclined() && err == nil && receipt == -p.Number {
				return nil
			}
			return fmt.Errorf("%d, %v", receipt, err)
		})
	})
	if err != nil {
		cs.add(isWrong, "checkout %d, declined: %v, has the result %v", p.Number, p.isDeclined(), err)
	}
}

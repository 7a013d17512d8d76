package typed_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// A shop opens at a fixed time, without any caller. For a job that recurs, see workflow.Schedule.
func ExampleAlarm() {
	opening := time.Date(2020, 1, 1, 9, 0, 0, 0, time.UTC)
	open := typed.Alarm{Name: "open", Key: "door"}
	get := typed.Query[struct{}, string]{Service: "shop", Name: "get"}
	onOpen := func(tx *ringcore.Tx, _ typed.AlarmHistory) (next time.Time, _ error) {
		if !tx.Passed(opening) {
			return opening, nil
		}
		return time.Time{}, typed.Records[string]{}.Put(tx, tx.Key(), "open")
	}
	node, stop := startNode(typed.Service("shop", open.By(onOpen), get.By(typed.Read(getState[string]))))
	defer stop()

	fmt.Println(awaitState(context.Background(), node, get, "door"))
	// Output: open <nil>
}

// A command starts one try of a task, and learns of its failure at once. For a list of items, see workflow.Each.
func ExampleTry() {
	ping := typed.Task[string, struct{}]{Service: "probes", Name: "ping"}
	begin := typed.Command[struct{}, struct{}]{Service: "probes", Name: "begin"}
	tried := typed.Command[typed.Tried, struct{}]{Service: "probes", Name: "tried", Internal: true}
	get := typed.Query[struct{}, typed.Tried]{Service: "probes", Name: "get"}
	onBegin := func(tx *ringcore.Tx, _ struct{}) (struct{}, error) {
		return struct{}{}, typed.Try{Task: ping.Name, Attempt: 1, First: tx.Now()}.Ask(tx, []byte(`"the printer"`), tried, "first")
	}
	onPing := func(_ context.Context, _ typed.Run, device string) (struct{}, error) {
		return struct{}{}, errors.New(device + " is off")
	}
	node, stop := startNode(typed.Service("probes", begin.By(onBegin), ping.By(onPing),
		tried.By(typed.Update(setState[typed.Tried])), get.By(typed.Read(getState[typed.Tried]))))
	defer stop()
	ctx := context.Background()

	_, err := begin.Do(ctx, node, "office", struct{}{})
	exitOn(err)
	outcome, err := awaitState(ctx, node, get, "office")
	exitOn(err)
	fmt.Println(outcome.Problem, outcome.Temporary)
	// Output: the printer is off true
}

// A new release offers gifts only once every node can handle them. In a cluster of one node, that is from its start.
func ExampleCapability() {
	offersGifts := typed.Query[struct{}, bool]{Service: "shop", Name: "offers-gifts"}
	onOffersGifts := func(tx *ringcore.Tx, _ struct{}) (bool, error) { return tx.Capability("shop.gifts") > 0, nil }
	node, stop := startNode(typed.Service("shop", typed.Capability("shop.gifts"), offersGifts.By(onOffersGifts)))
	defer stop()

	fmt.Println(offersGifts.Do(context.Background(), node, "ann", struct{}{}))
	// Output: true <nil>
}

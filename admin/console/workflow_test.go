package console_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/alarm"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// parcel has one try to send.
var parcel = workflow.Workflow[string, string]{Service: "orders", Name: "parcel"}

// orders is a service whose workflow waits for a signal, overdraws an account, ships once it can, and then sleeps.
func orders(canShip *atomic.Bool) ringcore.Service {
	type none = struct{}
	order := workflow.Workflow[none, none]{Service: "orders", Name: "order"}
	approve := workflow.Signal[none]{Service: "orders", Name: "approve"}
	ship := typed.Task[none, none]{Service: "orders", Name: "ship", Retry: typed.Retry{For: time.Hour, MaxPause: time.Second}}
	send := typed.Task[string, string]{Service: "orders", Name: "send", Retry: typed.Retry{Tries: 1}}
	return workflow.Service("orders", approve,
		send.By(func(_ context.Context, _ typed.Run, city string) (string, error) {
			if !canShip.Load() {
				return "", errors.New("no van")
			}
			return "sent to " + city, nil
		}),
		parcel.By(func(w *workflow.Run, city string) (string, error) {
			if w.Key() == "parent" {
				return workflow.Child(w, parcel, "child", "Bonn").Wait()
			}
			if w.Key() == "undoes" {
				w.Undo(func() error { return workflow.Do(w, send, "the depot").Err() })
			}
			return workflow.Do(w, send, city).Wait()
		}),
		ship.By(func(context.Context, typed.Run, none) (none, error) {
			if !canShip.Load() {
				return none{}, errors.New("no van")
			}
			return none{}, nil
		}),
		order.By(func(w *workflow.Run, _ none) (none, error) {
			if w.Key() == "broken" {
				panic("no such article")
			}
			_ = approve.Next(w).Err()
			_ = workflow.Call(w, typed.Command[deposit, int]{Service: "bank", Name: "add"}, "ann", deposit{-5}).Err()
			_ = workflow.Do(w, ship, none{}).Err()
			return w.After(time.Hour).Wait()
		}))
}

func TestConsoleWorkflowShowsArgumentsAndParents(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	var canShip atomic.Bool
	canShip.Store(true)
	n := openNode(t, ringcore.Config{Name: "n1", Partitions: 8, WithoutKV: true, Services: []ringcore.Service{bank(), orders(&canShip)}})
	ask(t, n, "v1/services/orders/parcel/parent", `"Berlin"`)
	if _, err := parcel.Result(t.Context(), n, "parent"); err != nil {
		t.Fatal(err)
	}
	p := openBrowser(t).open(t, url(n)+"#/run?service=orders&key=child")
	p.has(`[aria-label="Steps"] tbody tr`, `arguments: "Bonn"`)
	p.accessible("child")
	p.click(find("a", "parent"))
	p.has(`[aria-label="Summary"]`, "Berlin")
}

func TestConsoleWorkflowListsPastRuns(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	quote := workflow.Workflow[int, int]{Service: "quotes", Name: "quote", Rerun: true}
	quotes := workflow.Service("quotes", quote.By(func(_ *workflow.Run, cents int) (int, error) {
		if cents == 0 {
			return 0, typed.NewError("sold_out", 409)
		}
		return cents, nil
	}))
	n := openNode(t, ringcore.Config{Name: "n1", Partitions: 8, WithoutKV: true, Services: []ringcore.Service{quotes}})
	var executions []string
	for _, cents := range []int{4711, 0, 5} {
		begun, err := quote.Begin(t.Context(), n, "a", cents)
		if err != nil {
			t.Fatal(err)
		}
		executions = append(executions, begun.Execution)
	}
	const past, summary = `[aria-label="Past runs"] tbody tr`, `[aria-label="Summary"]`
	p := openBrowser(t).open(t, url(n)+"#/run?service=quotes&key=a")
	p.has(summary, executions[2])
	p.count(past, 2)
	p.has(past, "sold_out")
	p.accessible("past runs")
	p.click(find("a", executions[0]))
	p.has(summary, "4711")
	p.has("main", "Another run has replaced this one")
	p.until("no button acts on the present run", `!document.body.innerText.includes("Free the key")`)
}

func TestConsoleWorkflowGroupsStepsByBranch(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	type none = struct{}
	trip := workflow.Workflow[none, none]{Service: "trips", Name: "trip"}
	trips := workflow.Service("trips", trip.By(func(w *workflow.Run, _ none) (none, error) {
		train := workflow.Go(w, "train", func() (none, error) {
			w.Undo(func() error { return w.After(time.Hour).Err() })
			return workflow.Go(w, "seat", func() (none, error) { return none{}, errors.Join(w.After(0).Err(), errors.New("sold out")) }).Wait()
		})
		workflow.Go(w, "hotel", func() (none, error) { return w.After(time.Hour).Wait() })
		return train.Wait()
	}))
	n := openNode(t, ringcore.Config{Name: "n1", Partitions: 8, WithoutKV: true, Services: []ringcore.Service{trips}})
	ask(t, n, "v1/services/trips/trip/a", "{}")
	const steps = `[aria-label="Steps"] tbody tr`
	p := openBrowser(t).open(t, url(n)+"#/run?service=trips&key=a")
	p.has(steps+":nth-child(2)", "sold out")
	p.has(steps+":nth-child(4) .in-branch", "timer (undo)")
	p.has(steps+":nth-child(5)", "hotel")
	p.count(steps+" .in-branch", 4)
	p.accessible("branches")
	p.click(find("button", "Skip an Undo…"))
	p.click(find("button", "Skip an Undo of the run"))
	p.has("main", "The run has failed")
}

// TestConsoleWorkflow lists runs, watches one take its steps, cancels it, kills another, and repairs those of an outage.
func TestConsoleWorkflow(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	var canShip atomic.Bool
	n := openNode(t, ringcore.Config{Name: "n1", Partitions: 8, WithoutKV: true, Services: []ringcore.Service{bank(), orders(&canShip)}})
	ask(t, n, "v1/services/orders/order/broken", "{}")
	for i := range 26 {
		ask(t, n, fmt.Sprintf("v1/services/orders/order/o/%02d", i), "{}")
	}
	p := openBrowser(t).open(t, url(n)+"#/runs")
	usable := func(where string) {
		p.accessible(where)
		p.size(390, 844)
		p.until(where+" fits on a phone", "document.documentElement.scrollWidth <= 390")
		p.size(1280, 900)
	}
	const runs, steps, summary = `[aria-label="Runs"] tbody tr`, `[aria-label="Steps"] tbody tr`, `[aria-label="Summary"]`
	p.count(runs, 25)
	p.click(find("button", "Next runs"))
	p.count(runs, 2)
	usable("runs")

	p.click(find("a", "o/00"))
	p.has(steps, "awaited")
	ask(t, n, "v1/services/orders/approve/o/00", "{}")
	p.has(steps+":nth-child(2)", "overdrawn")
	p.has(steps+":nth-child(3)", "tries failed")
	p.has(steps+":nth-child(3)", "no van")
	usable("run")
	canShip.Store(true)
	p.has(steps+":nth-child(3)", "done")
	p.has(steps+":nth-child(3)", "an earlier try: no van")
	p.has(steps+":nth-child(4)", "due ")
	p.click(find("button", "Cancel…"))
	p.confirm("Cancel the run")
	p.has(steps+":nth-child(4) .badge", "canceled")
	p.has(summary, "canceled")

	p.click(find("a", "orders"))
	p.click(tile("held"))
	p.count(runs, 1)
	p.click(find("a", "broken"))
	p.has(".notice-bad", "no such article")
	p.click(find("button", "Kill…"))
	p.confirm("Kill the run")
	p.has(summary, "killed")
	p.count(".page-head button", 1)

	canShip.Store(false)
	for _, key := range []string{"p/1", "p/2", "undoes"} {
		ask(t, n, "v1/services/orders/parcel/"+key, `"Berlin"`)
	}
	show := func(key string) {
		p.until("the run opens", fmt.Sprintf(`!!(location.hash = "#/run?service=orders&key=%s")`, key))
	}
	for _, key := range []string{"p/1", "p/2"} {
		if _, err := parcel.Result(t.Context(), n, key); err == nil {
			t.Fatal(key, "was sent without a van")
		}
	}
	show("undoes")
	p.has(".notice-bad", "Undo function 1")
	usable("held run")
	p.click(find("button", "Skip an Undo…"))
	p.confirm("Skip an Undo of the run")
	p.has(summary, "Skipped Undo functions")
	canShip.Store(true)
	show("p/1")
	p.count(steps, 1)
	p.has(summary, "out of tries")
	p.has(summary, "Berlin")
	p.click(find("button", "Retry…"))
	p.confirm("Retry the run")
	p.has(summary, "sent to Berlin")
	p.has(steps, "sent to Berlin")
	p.has(`[aria-label="Earlier errors"]`, "no van")
	p.click(find("a", "orders"))
	p.click(tile("failed"))
	p.count(runs, 2)
	p.click(one("input[name=page]"))
	p.click(find("button", "Retry selected…"))
	p.confirm("Retry 2 runs")
	p.shows("1 resumed")
	p.count(runs, 1)
	p.quiet("workflows")

	p.click(find("a", "undoes"))
	p.click(find("button", "Free the key…"))
	p.confirm("Remove the run")
	p.click(tile("failed"))
	p.has(`[aria-label="Runs"]`, "There are none.")
}

// TestConsoleSchedule follows a schedule to its last run, and watches the batch of that.
func TestConsoleSchedule(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	digest := workflow.Workflow[int, int]{Service: "mail", Name: "digest"}
	send := typed.Task[int, int]{Service: "mail", Name: "send"}
	mail := workflow.Service("mail", digest.On(workflow.Schedule{Name: "often", Cron: "* * * * *", Zone: "Asia/Tokyo"}, nil),
		send.By(func(_ context.Context, _ typed.Run, item int) (int, error) {
			if item == 2 {
				return 0, typed.RetryAfter(errors.New("slow down"), time.Hour)
			}
			return item, nil
		}),
		digest.By(func(w *workflow.Run, _ int) (int, error) {
			_, err := workflow.Each(w, send, []int{1, 2, 3}, workflow.Pace{AtOnce: 1})
			return 0, err
		}))
	n := openNode(t, ringcore.Config{Name: "n1", Partitions: 8, WithoutKV: true, Services: []ringcore.Service{mail}})
	p := openBrowser(t).open(t, url(n)+"#/service?name=mail")
	const schedules, steps = `[aria-label="Schedule often"]`, `[aria-label="Steps"] tbody tr`
	p.has(schedules, "Asia/Tokyo")
	// The schedule learns that it is a minute old, and makes up a due time at once.
	wake := typed.Command[alarm.Args, time.Time]{Service: "mail", Name: "workflow.schedule.often"}
	if _, err := wake.Do(t.Context(), n, "workflow.schedules", alarm.Args{Version: "* * * * * Asia/Tokyo", Since: time.Now().Add(-time.Minute)}); err != nil {
		t.Fatal(err)
	}
	listing := typed.Query[struct{}, []workflow.ScheduleStatus]{Service: "mail", Name: "workflow.schedules"}
	for all, err := range listing.Follow(t.Context(), n, "workflow.schedules", struct{}{}) {
		if err != nil || all[0].Started > 0 {
			break
		}
	}
	p.count(schedules+" a", 1)
	p.has(schedules+" a", "UTC+09:00")
	p.has(schedules+" tbody", "running")
	p.has(".tile-warn", "1 retrying")
	p.accessible("schedules")
	p.size(390, 844)
	p.until("the schedules fit on a phone", "document.documentElement.scrollWidth <= 390")
	p.size(1280, 900)
	p.click("document.querySelector(" + js(schedules+" a") + ")")
	p.has(steps, "1 of 3 items succeeded, 0 failed, 0 running, 1 retrying; paused until")
	p.quiet("schedules")
}

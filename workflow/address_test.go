package workflow_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file delivers every kind of event to every state of a key. All cells of one kind of event share a cluster, and each
// has a key of its own.

var (
	// witness has its number as its argument. It notes "N reads", "N is cancelled" and "N has a result" in the state of its key.
	witness   = workflow.Workflow[numberedArgs, int]{Service: "flows", Name: "numbered", Rerun: true}
	sendEvent = typed.Command[sentEvent, none]{Service: "flows", Name: "send-event"}
	seenBy    = typed.Query[none, []string]{Service: "flows", Name: "seen"}
	finish    = workflow.Signal[string]{Service: "flows", Name: "finish"}
)

type (
	numberedArgs struct {
		Number    int
		Restarted bool
	}
	sentEvent struct {
		Kind, Key string
		Execution string          `json:",omitempty"`
		Args      json.RawMessage `json:",omitempty"` // of a repeated message, whose method is Kind
	}
)

func onNumbered(w *workflow.Run, a numberedArgs) (int, error) {
	see := func(what string) {
		_, _ = workflow.Update(w, "see", func(all *[]string) (none, error) {
			*all = append(*all, fmt.Sprint(a.Number, " ", what))
			return none{}, nil
		})
	}
	if a.Number == 9 && !a.Restarted {
		see("starts")
	}
	result := never.Next(w)
	if strings.HasPrefix(w.Key(), "result") && !a.Restarted {
		result = workflow.Child(w, flow, fmt.Sprint(w.Key(), " child ", a.Number), 0)
	}
	for {
		signal, order := number.Next(w), finish.Next(w)
		first, err := w.First(signal, order, result)
		switch {
		case err != nil && w.Canceled():
			see("is cancelled")
		case first == signal:
			see("reads")
		case first == result:
			see("has a result")
			result = never.Next(w)
		default:
			if how, _ := order.Wait(); how == "restart" {
				return witness.Restart(numberedArgs{Number: a.Number, Restarted: true})
			}
			return a.Number, nil
		}
	}
}

func onSendEvent(tx *ringcore.Tx, e sentEvent) (none, error) {
	switch e.Kind {
	case "start":
		return none{}, witness.Command().Send(tx, e.Key, numberedArgs{Number: 9})
	case "signal":
		return none{}, number.Command().Send(tx, e.Key, 1)
	case "send or start":
		command, request := workflow.SendOrStartCommand(number, 1, witness, numberedArgs{Number: 9})
		return none{}, command.Send(tx, e.Key, request)
	case "cancel":
		return none{}, witness.CancelCommand().Send(tx, e.Key, none{})
	case "begin":
		return none{}, witness.BeginCommand().Send(tx, e.Key, numberedArgs{Number: 9})
	case "named signal":
		return none{}, number.Only(e.Execution).Command().Send(tx, e.Key, 1)
	case "named cancel":
		return none{}, witness.Only(e.Execution).CancelCommand().Send(tx, e.Key, none{})
	}
	return none{}, typed.Command[json.RawMessage, none]{Service: "flows", Name: e.Kind}.Send(tx, e.Key, e.Args)
}

// onRelative is a child that returns a signal, or else the parent of run n of the key that its own begins with.
func onRelative(w *workflow.Run, n int) (int, error) {
	if n == 0 {
		return readsOne(w, 0)
	}
	return workflow.Child(w, witness, strings.TrimSuffix(w.Key(), " parent"), numberedArgs{Number: n}).Wait()
}

var (
	keyStates = []string{"no run", "open", "stopping", "restarted", "ended", "run again", "purged"}
	// An early event is sent before run 1 is requested, and a late one while that is open. Both arrive in the state. One that
	// comes twice is sent in the state, and arrives at once. With "no run", run 1 has been freed.
	timings = []string{"early", "late", "twice"}
)

// eventTable has what the runs of the key see of an event, for each state and then each timing. Run 9 is the one that the event
// starts. Afterwards, a key without an open run gets run 3, which sees what has waited for it.
var eventTable = map[string]map[string][]string{
	"start": startTable,
	"begin": startTable,
	"signal": {
		"no run":    {"dropped", "dropped", "3 reads, 3 reads"},
		"open":      {"1 reads", "1 reads", "1 reads, 1 reads"},
		"stopping":  {"1 reads", "1 reads", "1 reads, 1 reads"},
		"restarted": {"1 reads", "1 reads", "1 reads, 1 reads"},
		"ended":     {"parked", "parked", "parked"},
		"run again": {"dropped", "dropped", "2 reads, 2 reads"},
		"purged":    {"dropped", "dropped", "3 reads, 3 reads"},
	},
	"send or start": {
		"no run":    {"9 starts, 9 reads", "9 starts, 9 reads", "9 starts, 9 reads, 9 reads"},
		"open":      {"1 reads", "1 reads", "1 reads, 1 reads"},
		"stopping":  {"1 reads", "1 reads", "1 reads, 1 reads"},
		"restarted": {"1 reads", "1 reads", "1 reads, 1 reads"},
		"ended":     {"9 starts, 9 reads", "9 starts, 9 reads", "9 starts, 9 reads, 9 reads"},
		"run again": {"2 reads", "2 reads", "2 reads, 2 reads"},
		"purged":    {"9 starts, 9 reads", "9 starts, 9 reads", "9 starts, 9 reads, 9 reads"},
	},
	"cancel": {
		"no run":    {"nothing", "nothing", "nothing"},
		"open":      {"nothing", "1 is cancelled", "1 is cancelled, 1 is cancelled"},
		"stopping":  {"nothing", "1 is cancelled", "1 is cancelled, 1 is cancelled"},
		"restarted": {"nothing", "1 is cancelled", "1 is cancelled, 1 is cancelled"},
		"ended":     {"nothing", "nothing", "nothing"},
		"run again": {"nothing", "nothing", "2 is cancelled, 2 is cancelled"},
		"purged":    {"nothing", "nothing", "nothing"},
	},
	// An early event names run 0, which run 1 replaces. The others name run 1.
	"named signal": {
		"no run":    {"dropped", "dropped", "dropped"},
		"open":      {"dropped", "1 reads", "1 reads, 1 reads"},
		"stopping":  {"dropped", "1 reads", "1 reads, 1 reads"},
		"restarted": {"dropped", "1 reads", "1 reads, 1 reads"},
		"ended":     {"dropped", "dropped", "dropped"},
		"run again": {"dropped", "dropped", "dropped"},
		"purged":    {"dropped", "dropped", "dropped"},
	},
	"named cancel": {
		"no run":    {"nothing", "nothing", "nothing"},
		"open":      {"nothing", "1 is cancelled", "1 is cancelled, 1 is cancelled"},
		"stopping":  {"nothing", "1 is cancelled", "1 is cancelled, 1 is cancelled"},
		"restarted": {"nothing", "1 is cancelled", "1 is cancelled, 1 is cancelled"},
		"ended":     {"nothing", "nothing", "nothing"},
		"run again": {"nothing", "nothing", "nothing"},
		"purged":    {"nothing", "nothing", "nothing"},
	},
	// An early result is that of the child of run 0, which run 1 replaces. The others are that of run 1's child.
	"result": {
		"no run":    {"nothing", "nothing", "nothing"},
		"open":      {"nothing", "1 has a result", "1 has a result"},
		"stopping":  {"nothing", "1 has a result", "1 has a result"},
		"restarted": {"nothing", "nothing", "nothing"},
		"ended":     {"nothing", "nothing", "nothing"},
		"run again": {"nothing", "nothing", "nothing"},
		"purged":    {"nothing", "nothing", "nothing"},
	},
	// An early cancel is for run 9, and overtakes the start of that child. The others are for run 1. The function goes on after
	// a cancel, so it sees a repeat.
	"parent's cancel": {
		"no run":    {"nothing", "nothing", "nothing"},
		"open":      {"nothing", "1 is cancelled", "1 is cancelled, 1 is cancelled"},
		"stopping":  {"nothing", "1 is cancelled", "1 is cancelled, 1 is cancelled"},
		"restarted": {"nothing", "1 is cancelled", "1 is cancelled, 1 is cancelled"},
		"ended":     {"nothing", "nothing", "nothing"},
		"run again": {"nothing", "nothing", "nothing"},
		"purged":    {"nothing", "nothing", "nothing"},
	},
}

var startTable = map[string][]string{
	"no run":    {"9 starts", "9 starts", "9 starts"},
	"open":      {"parked", "parked", "parked"},
	"stopping":  {"parked", "parked", "parked"},
	"restarted": {"parked", "parked", "parked"},
	"ended":     {"parked", "9 starts", "9 starts"},
	"run again": {"parked", "parked", "parked"},
	"purged":    {"9 starts", "9 starts", "9 starts"},
}

// eventMethods are the methods by which the events arrive.
var eventMethods = map[string]string{
	"start": "numbered", "signal": "number", "send or start": "numbered.send-or-start", "cancel": "numbered.cancel",
	"result": "workflow.answer", "parent's cancel": "workflow.cancel-child",
	"begin": "numbered.begin", "named signal": "number.only", "named cancel": "numbered.cancel.only",
}

type cell struct {
	story
	event, state, timing string
	key, want            string
	execution            string // of the run that a named event is for
}

func (c *cell) startRun(n int) error {
	return witness.Start(c.t.Context(), c.Node(0), c.key, numberedArgs{Number: n})
}

func (c *cell) order(how string) { must(c.t, finish.Send(c.t.Context(), c.Node(0), c.key, how)) }

func (c *cell) startFirstRun() {
	if c.event == "parent's cancel" && c.timing != "early" {
		c.start(c.key+" parent", 1)
		return
	}
	if c.isNamed() {
		c.beginRun(1)
		return
	}
	must(c.t, c.startRun(1))
}

func (c *cell) isNamed() bool { return strings.HasPrefix(c.event, "named") }

func (c *cell) beginRun(n int) {
	begun, err := witness.Begin(c.t.Context(), c.Node(0), c.key, numberedArgs{Number: n})
	must(c.t, err)
	c.execution = begun.Execution
}

func (c *cell) send() {
	switch early := c.timing == "early"; {
	case c.event == "result" && early:
		c.signal(c.key+" child 0", 1)
		c.order("end")
	case c.event == "result":
		c.signal(c.key+" child 1", 1)
	case c.event == "parent's cancel":
		if early {
			c.start(c.key+" parent", 9)
		}
		c.cancel(c.key+" parent", nil)
	default:
		if c.isNamed() && early {
			c.beginRun(0)
			defer c.order("end")
		}
		_, err := sendEvent.Do(c.t.Context(), c.Node(0), "sender", sentEvent{Kind: c.event, Key: c.key, Execution: c.execution})
		must(c.t, err)
	}
}

func (c *cell) enterState() {
	switch c.state {
	case "no run":
		c.order("end")
		c.do(witness.Free, c.key)
	case "stopping":
		c.do(witness.Cancel, c.key)
	case "restarted":
		c.order("restart")
	case "ended":
		c.order("end")
	case "run again":
		c.order("end")
		must(c.t, c.startRun(2))
	case "purged":
		c.purge(c.key)
	}
}

func (c *cell) outcome() string {
	if err := c.startRun(3); !errors.Is(err, ringcore.ErrConflict) {
		must(c.t, err)
	}
	seen, _ := seenBy.Do(c.t.Context(), c.Node(0), c.key, none{})
	if c.state == "stopping" {
		seen = seen[1:]
	}
	switch {
	case len(seen) > 0:
		return strings.Join(seen, ", ")
	case len(c.calls(admin.DeferredQuery{Key: c.key, Parked: true, Limit: 1000}).Calls) > 0:
		return "parked"
	case strings.HasSuffix(c.event, "signal") && strings.Contains(strings.Join(c.Warnings(), "\n"), "was dropped"):
		return "dropped"
	}
	return "nothing"
}

func TestEveryEventMeetsEveryStateOfItsKey(t *testing.T) {
	onSeen := typed.Read(func(_ *ringcore.Tx, all []string, _ none) ([]string, error) { return all, nil })
	for event, method := range eventMethods {
		t.Run(event, func(t *testing.T) {
			tell(t, 1, onRelative, func(t *testing.T, s story) {
				cells := cellsOf(s, event)
				cells.deliver(s, method)
				for _, c := range cells {
					if got := c.outcome(); got != c.want {
						t.Errorf("%s: %s, want %s", c.key, got, c.want)
					}
				}
				if event == "parent's cancel" {
					cells.wantParentsToEnd()
				}
			}, witness.By(onNumbered), sendEvent.By(onSendEvent), seenBy.By(onSeen), finish)
		})
	}
}

type cells []*cell

func cellsOf(s story, event string) (all cells) {
	for _, state := range keyStates {
		for i, timing := range timings {
			row := eventTable[event][state]
			if i >= len(row) || row[i] == "" {
				s.t.Fatalf("the table has no result for %s, %s, %s", event, state, timing)
			}
			all = append(all, &cell{story: s, event: event, state: state, timing: timing, key: event + "/" + state + "/" + timing, want: row[i]})
		}
	}
	return all
}

func (all cells) each(timing string, fn func(*cell)) {
	for _, c := range all {
		if timing == "" || c.timing == timing {
			fn(c)
		}
	}
	time.Sleep(time.Second)
}

// deliver holds events back by parking them. Those of steps need run 1, and come twice by a copy of their message.
func (all cells) deliver(s story, method string) {
	send := (*cell).send
	ofStep := strings.HasPrefix(method, "workflow.")
	heldBack := func(timing string) {
		s.pause(true)
		all.each(timing, send)
		if ofStep && timing == "late" {
			all.each("twice", send)
		}
		s.park(method)
		s.park("workflow.child")
		s.pause(false)
	}
	if method == "workflow.answer" {
		all.each("early", func(c *cell) { must(c.t, c.startRun(0)) })
	}
	heldBack("early")
	all.each("", (*cell).startFirstRun)
	heldBack("late")
	all.each("", (*cell).enterState)
	copies := s.calls(admin.DeferredQuery{Parked: true, Limit: 1000}).Calls
	s.retryParkedOf(method)
	if method == "workflow.cancel-child" {
		s.retryParkedOf("workflow.child")
	}
	if !ofStep {
		all.each("twice", send)
		all.each("twice", send)
		return
	}
	all.each("twice", func(c *cell) { c.repeat(copies) })
}

// repeat sends a message to the cell's key once more.
func (c *cell) repeat(messages []admin.DeferredCall) {
	for _, m := range messages {
		if m.Key == c.key {
			_, err := sendEvent.Do(c.t.Context(), c.Node(0), "sender", sentEvent{Kind: m.Method, Key: c.key, Args: m.Args})
			must(c.t, err)
		}
	}
}

func (all cells) wantParentsToEnd() {
	for _, c := range all {
		c.order("end")
		c.awaitState(c.key+" parent", workflow.Canceled, "")
	}
}

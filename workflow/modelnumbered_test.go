package workflow_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file has what the random programs need for keys with several runs. Each such run has its number as its argument, and
// each signal has the number of the run that it is for. A run that reads another's notes that under misreadKey.

var (
	expiring = workflow.Workflow[int, int]{Service: "flows", Name: "expiring", Rerun: true, Timeout: 3 * time.Second}
	reader   = workflow.Workflow[int, int]{Service: "flows", Name: "reader", Rerun: true}
	ticket   = workflow.Signal[int]{Service: "flows", Name: "ticket"}
	punched  = workflow.Signal[int]{Service: "flows", Name: "punched"}

	// postTicket sends the ticket 0 to the key that its own begins with.
	postTicket = typed.Command[none, none]{Service: "flows", Name: "post-ticket"}
)

const misreadKey = "misread"

func numberedParts(resident bool) []workflow.Part {
	expiring, reader := expiring, reader
	expiring.Resident = resident
	reader.Resident = resident
	return []workflow.Part{expiring.By(onExpiring), reader.By(onReader), ticket, punched, postTicket.By(onPostTicket)}
}

// onExpiring returns its number if it has timed out, and not before its own deadline.
func onExpiring(w *workflow.Run, n int) (int, error) {
	began := w.Now()
	if err := never.Next(w).Err(); !errors.Is(err, workflow.ErrTimeout) || !w.Canceled() {
		return 0, fmt.Errorf("the wait has ended with %v", err)
	}
	if w.Now().Sub(began) < expiring.Timeout-time.Second { // clocks may differ
		return 0, book(w, misreadKey, n)
	}
	return n, nil
}

// onReader reads one ticket. With a negative number, it reports that to the run above it. With 0 it only waits for its cancel.
func onReader(w *workflow.Run, n int) (int, error) {
	if n == 0 {
		return never.Next(w).Wait()
	}
	read, err := ticket.Next(w).Wait()
	if err == nil && read != n {
		err = book(w, misreadKey, n)
	}
	if err == nil && n < 0 {
		err = workflow.Call(w, punched.Command(), w.Key()[:strings.LastIndex(w.Key(), "/")], read).Err()
	}
	return read, err
}

func onPostTicket(tx *ringcore.Tx, _ none) (none, error) {
	return none{}, ticket.Command().Send(tx, strings.TrimSuffix(string(tx.Key()), " post"), 0)
}

// runNumbered returns op.N if all goes well.
func (op operation) runNumbered(w *workflow.Run, key string) (int, error) {
	switch op.Kind {
	case opTimeout:
		first := workflow.Child(w, expiring, key+" expiring", 100)
		if _, err := first.Wait(); err != nil {
			return 0, err
		}
		return workflow.Child(w, expiring, key+" expiring", op.N).Wait()
	case opSendOrStart:
		for n := 1; n <= op.N; n++ {
			command, request := workflow.SendOrStartCommand(ticket, -n, reader, -n)
			workflow.Call(w, command, key+" tickets", request)
		}
		for n := 1; n <= op.N; n++ {
			if read, err := punched.Next(w).Wait(); err != nil || read != -n {
				return 0, errors.Join(err, fmt.Errorf("ticket %d has come in place of %d", read, -n))
			}
		}
		return op.N, nil
	}
	// The ticket races with the end of the first run, and with the start of the second.
	key += " late"
	first := workflow.Child(w, reader, key, 0)
	if err := workflow.Call(w, ticket.Command(), key, 0).Err(); err != nil { // it follows the start, so the run is open now
		return 0, err
	}
	if err := workflow.Call(w, postTicket, key+" post", none{}).Err(); err != nil {
		return 0, err
	}
	first.Cancel()
	if err := matches(first.Err(), workflow.ErrCanceled); err != nil {
		return 0, err
	}
	second := workflow.Child(w, reader, key, op.N)
	if err := workflow.Call(w, ticket.Command(), key, op.N).Err(); err != nil {
		return 0, err
	}
	return second.Wait()
}

// isOfLateTicket reports whether a warning is about the ticket that opLateSignal sends in vain.
func isOfLateTicket(warning string) bool {
	return strings.Contains(warning, ` late"`) && strings.Contains(warning, `signal "ticket"`)
}

// wantNoStrandedRuns checks that no run has read another's event, and that none waits for a child that is gone or has ended.
func wantNoStrandedRuns(t *testing.T, c *ringcoretest.Cluster) {
	if misread, _ := notes.Do(t.Context(), c.Node(0), misreadKey, none{}); len(misread) > 0 {
		t.Errorf("the runs with the numbers %v have got the events of others", misread)
	}
	ringcoretest.Eventually(t, "each awaited child is open", func() error {
		runs, err := workflow.List("flows").All(t.Context(), c.Node(0), workflow.Filter{})
		open := make(map[string]bool)
		for _, run := range runs {
			open[run.Key] = run.Value.Ended.IsZero()
		}
		for key, isOpen := range open {
			if !isOpen {
				continue
			}
			status, _ := interpret.Status().Do(t.Context(), c.Node(0), key, none{}) // no other workflow has children
			for _, step := range status.Steps {
				if step.Kind == "child" && step.Awaited && !open[step.Key] {
					return fmt.Errorf("%s waits for %s", key, step.Key)
				}
			}
		}
		return err
	})
}

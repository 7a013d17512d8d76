package workflow_test

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// This file has what the random programs need for keys with several runs. Each run has a number in its arguments. Signals and
// the results of tasks and children have the number of the run that they are for. A run that reads another's notes that under
// misreadKey.

var (
	expiring = workflow.Workflow[int, int]{Service: "flows", Name: "expiring", Rerun: true, Timeout: 3 * time.Second}
	reader   = workflow.Workflow[int, int]{Service: "flows", Name: "reader", Rerun: true}
	ticket   = workflow.Signal[int]{Service: "flows", Name: "ticket"}
	punched  = workflow.Signal[int]{Service: "flows", Name: "punched"}

	// postTicket sends the ticket 0 to the key that its own begins with.
	postTicket = typed.Command[none, none]{Service: "flows", Name: "post-ticket"}
	purgeKey   = typed.Command[none, none]{Service: "flows", Name: "purge-key"}
)

const misreadKey = "misread"

func noteMisread(w *workflow.Run, value int) error {
	w.Logger().Error("this run has read another's event", "value", value)
	return book(w, misreadKey, cmp.Or(value, -1))
}

// numbered returns p for the run with that number.
func (p program) numbered(run int) program {
	p = slices.Clone(p)
	for i := range p {
		p[i].Run = run
	}
	return p
}

// first returns p for the first child of op.
func (op operation) first(p program) program { return p.numbered(3*op.Run + 1) }

// second returns p for the child that replaces the first. Some keep its number, so that both starts may have the same arguments.
func (op operation) second(p program) program { return p.numbered(3*op.Run + 1 + min(op.N%3, 1)) }

// stampUnit is a multiple of all numbers by which the tasks divide their argument.
const stampUnit = 600

// stamp returns a small n together with the number of the run.
func (op operation) stamp(n int) int { return op.Run*stampUnit + n }

func (op operation) unstamp(w *workflow.Run, value int, err error) (int, error) {
	if err == nil && value/stampUnit != op.Run {
		err = noteMisread(w, value)
	}
	return value % stampUnit, err
}

// read waits for a stamped value.
func (op operation) read(w *workflow.Run, step *workflow.Future[int]) (int, error) {
	value, err := step.Wait()
	return op.unstamp(w, value, err)
}

// readDoubled is read for a task that doubles its argument.
func (op operation) readDoubled(w *workflow.Run, task *workflow.Future[int]) (int, error) {
	value, err := task.Wait()
	n, err := op.unstamp(w, value/2, err)
	return 2*n + value%2, err
}

// gatedProgram is a random program that first waits for a signal.
func gatedProgram(r *rand.Rand) program {
	return append(program{{Kind: opSignalWins, N: 1}}, randomProgram(r, 0, false)...)
}

// delayEvents sends a signal and a cancel to runs that are open, and parks them. They stay parked through all faults.
func delayEvents(s story, trials []*trial) {
	s.pause(true)
	for _, x := range trials {
		_, err := relaySignal.Do(s.t.Context(), s.Node(0), x.key+" relay", x.program[0].stamp(0))
		must(s.t, err)
		_, err = relayCancel.Do(s.t.Context(), s.Node(0), x.key+" relay", none{})
		must(s.t, err)
		must(s.t, s.withdraw(admin.WithdrawRequest{All: true, Key: x.key}, false))
	}
	s.pause(false)
}

// rerunAmidLateEvents gives each key its second run, and lets the events of delayEvents arrive before or after that has begun.
func rerunAmidLateEvents(s story, r *rand.Rand, trials []*trial) {
	for _, x := range trials {
		switch r.IntN(4) {
		case 0:
			s.do(interpret.Free, x.key)
			x.first.err = ringcore.ErrNotFound
		case 1:
			s.purge(x.key)
			x.first.err = ringcore.ErrNotFound
			x.updated = slices.DeleteFunc(x.updated, func(key string) bool { return key == x.key })
		}
	}
	if parked := s.calls(admin.DeferredQuery{Parked: true, Limit: 1000}).Calls; len(parked) != 2*len(trials) {
		s.t.Errorf("%d calls are parked for %d runs: %+v", len(parked), len(trials), parked)
	}
	arrival := r.IntN(len(trials))
	for i, x := range trials {
		x.rerun(s.t, s.Cluster, gatedProgram(r))
		if i == arrival {
			s.retryParked()
		}
	}
	if len(s.calls(admin.DeferredQuery{Parked: true, Limit: 1}).Calls) > 0 { // signals that have met an ended run
		s.retryParked()
	}
	for _, x := range trials {
		x.signal(s.t, s.Cluster, x.signals[:1])
	}
}

func (x *trial) isWarnedOfLateSignal(warning string) bool {
	return strings.Contains(warning, `"`+x.key+`"`) && strings.Contains(warning, `signal "number"`)
}

func numberedParts(resident bool) []workflow.Part {
	expiring, reader := expiring, reader
	expiring.Resident = resident
	reader.Resident = resident
	onPurgeKey := func(tx *ringcore.Tx, _ none) (none, error) {
		tx.Purge()
		return none{}, nil
	}
	return []workflow.Part{expiring.By(onExpiring), reader.By(onReader), ticket, punched, postTicket.By(onPostTicket), purgeKey.By(onPurgeKey)}
}

// onExpiring returns its number if it has timed out, and not before its own deadline.
func onExpiring(w *workflow.Run, n int) (int, error) {
	began := w.Now()
	if err := never.Next(w).Err(); !errors.Is(err, workflow.ErrTimeout) || !w.Canceled() {
		return 0, fmt.Errorf("the wait has ended with %v", err)
	}
	if w.Now().Sub(began) < expiring.Timeout-time.Second { // clocks may differ
		return 0, noteMisread(w, n)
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
		err = noteMisread(w, read)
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
		first := workflow.Child(w, expiring, key+" expiring", op.stamp(0))
		if _, err := op.read(w, first); err != nil {
			return 0, err
		}
		return op.read(w, workflow.Child(w, expiring, key+" expiring", op.stamp(op.N)))
	case opSendOrStart:
		for n := 1; n <= op.N; n++ {
			command, request := workflow.SendOrStartCommand(ticket, -op.stamp(n), reader, -op.stamp(n))
			workflow.Call(w, command, key+" tickets", request)
		}
		for n := 1; n <= op.N; n++ {
			if read, err := punched.Next(w).Wait(); err != nil || read != -op.stamp(n) {
				return 0, errors.Join(err, fmt.Errorf("ticket %d has come in place of %d", read, -op.stamp(n)))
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
	second := workflow.Child(w, reader, key, op.stamp(op.N))
	if err := workflow.Call(w, ticket.Command(), key, op.stamp(op.N)).Err(); err != nil {
		return 0, err
	}
	return op.read(w, second)
}

// isOfLateTicket reports whether a warning is about the ticket that opLateSignal sends in vain.
func isOfLateTicket(warning string) bool {
	return strings.Contains(warning, ` late"`) && strings.Contains(warning, `signal "ticket"`)
}

// isOfIntendedTimeout reports whether a warning is about a run that exists to time out.
func isOfIntendedTimeout(warning string) bool {
	return strings.Contains(warning, "a run of expiring has timed out")
}

// wantNoStrandedRuns checks that no run has read another's event, and that none waits for a child that is gone or has ended.
func wantNoStrandedRuns(t *testing.T, c *ringcoretest.Cluster) {
	if misread, _ := notes.Do(t.Context(), c.Node(0), misreadKey, none{}); len(misread) > 0 {
		t.Errorf("runs have read the values %v, which were for others; %d is a step after a lasting cancel", misread, stepAfterCancel)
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

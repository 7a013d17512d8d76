package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// A program is a list of operations. One workflow interprets it on a cluster, and a model does so in sequence.
type (
	program []operation

	operation struct {
		Kind  opKind
		N     int
		Child program `json:",omitempty"`
		Run   int     `json:",omitempty"` // the number of the run: see modelnumbered_test.go
	}

	// verdict is what a run returns.
	verdict struct{ Run, Sum int }

	opKind int
)

const (
	opNote         opKind = iota // writes N to the ledger, and -N when it is undone
	opTask                       // the first try of every third fails
	opFanOut                     // three tasks at once, awaited last first
	opTaskWins                   // against a timer
	opTimerWins                  // against a signal that never comes
	opSignalWins                 // against a timer
	opCancelTask                 // one that never ends by itself
	opUpdate                     // counts in the key's state
	opRefusal                    // a command's, which the program survives
	opChild                      // its failure is survived too
	opEach                       // a batch of N tasks, with the retries of opTask
	opFail                       // with a task still open
	opOutage                     // fails the run and its parents, until a retry
	opUndoOutage                 // holds the run when it is undone, until a retry
	opAwaitCancel                // tells the test, which then cancels the run
	opLongText                   // passes over 256 KiB to a task or a call
	opChildTwice                 // runs a child again under the same key
	opCancelChild                // starts a child, and sends it a CancelCommand
	opHeartbeat                  // a task that beats, and whose first try may hang
	opLoop                       // a child of N rounds, which obeys ShouldRestart
	opInternal                   // sends its own run an internal signal, and reads it
	opReplaceChild               // cancels a child, and starts the next under its key without waiting
	opTimeout                    // a child that runs into its Timeout, twice under one key
	opSendOrStart                // sends N signals to a key whose runs read one each
	opLateSignal                 // has another key signal a child, and replaces that child meanwhile
	opLostChild                  // starts a child, and has its key purged
	opRemote                     // a task of some seconds on a worker, perhaps with a queue
	opRemoteEach                 // a batch of two of those
	opCancelRemote               // one that never ends by itself
	opOnce                       // a task with AtMostOnce, on a worker or on the nodes
	opNamed                      // begins two runs under one key, and sends events to the first while the second is open
	opKillAndBegin               // kills a run that may be out of tries, and begins the next
	opPoll                       // polls before and after it has sent its own run a signal
	opFinished                   // three tasks at once, in the order of their ends
	opStopChild                  // cancels a child with StopOnCancel that ignores all errors
	opBranches                   // a pool of N-1 branches that share a sum, beside one that is undone
	opOptions                    // a step or a batch with options: bad ones, those that let it succeed, or a Within that ends
	opKinds

	opWait // for ever; only in the children that are cancelled
)

var (
	interpret = workflow.Workflow[program, verdict]{Service: "flows", Name: "interpret", Rerun: true}
	number    = workflow.Signal[int]{Service: "flows", Name: "number"}
	never     = workflow.Signal[int]{Service: "flows", Name: "never"}
	double    = typed.Task[int, int]{Service: "flows", Name: "double"}
	endless   = typed.Task[none, none]{Service: "flows", Name: "endless", AtOnce: 1000}
	flaky     = typed.Task[int, int]{Service: "flows", Name: "flaky", Retry: typed.Retry{Tries: 1}}
	note      = typed.Command[int, int]{Service: "ledger", Name: "note"}
	notes     = typed.Query[none, []int]{Service: "ledger", Name: "notes"}

	// These pass an event on to a run, as a message.
	relaySignal = typed.Command[int, none]{Service: "flows", Name: "relay-signal"}
	relayStart  = typed.Command[program, none]{Service: "flows", Name: "relay-start"}
	relayCancel = typed.Command[none, none]{Service: "flows", Name: "relay-cancel"}

	errRefused = typed.NewError("zero_refused", 409)
	errGivenUp = typed.NewError("given_up", 422)
)

type none = struct{}

// config has the ledger, and a service with the common tasks and signals beside the parts.
func config(parts ...workflow.Part) ringcore.Config {
	return configWith(double.By(onDouble), endless, parts...)
}

type taskFunction = func(context.Context, typed.Run, int) (int, error)

func onDouble(_ context.Context, run typed.Run, n int) (int, error) {
	if n%3 == 0 && run.Attempt == 1 {
		return 0, errNotYet
	}
	return 2 * n, nil
}

// configWith is config with other declarations of the common tasks.
func configWith(double typed.Method, endless typed.Task[none, none], parts ...workflow.Part) ringcore.Config {
	onNote := func(_ *ringcore.Tx, all *[]int, n int) (int, error) {
		if n == 0 {
			return 0, errRefused
		}
		*all = append(*all, n)
		return len(*all), nil
	}
	onNotes := func(_ *ringcore.Tx, all []int, _ none) ([]int, error) { return all, nil }
	onEndless := func(ctx context.Context, _ typed.Run, _ none) (none, error) {
		<-ctx.Done()
		return none{}, ctx.Err()
	}
	return ringcore.Config{Partitions: 8, WithoutKV: true, Services: []ringcore.Service{
		typed.Service("ledger", note.By(typed.Update(onNote)), notes.By(typed.Read(onNotes))),
		workflow.Service("flows", append(parts, number, never, double, endless.By(onEndless))...),
	}}
}

// drawLimits gives the common tasks limits in three seeds of four. A task that never ends shares its limit only with its own
// run, since it would else stop the others.
func drawLimits(r *rand.Rand, f *fleet, parts ...workflow.Part) ringcore.Config {
	if r.IntN(4) == 0 {
		return configWith(f.place(double, onDouble), endless, parts...)
	}
	limits := []typed.Limit{{AtOnce: 1}, {AtOnce: 3}, {PerSecond: 3}, {AtOnce: 2, PerSecond: 20}}
	groupings := []typed.Grouping[int]{
		{},
		typed.GroupOf(func(key string, _ int) string { return key }),
		typed.GroupOf(func(_ string, n int) string { return fmt.Sprint(n % 3) }),
	}
	double, endless := double, endless
	double.Limit = limits[r.IntN(len(limits))]
	double.LimitPer = groupings[r.IntN(len(groupings))]
	double.AtOnce = r.IntN(3)
	endless.Limit = limits[r.IntN(len(limits))]
	endless.LimitPer = typed.GroupOf(func(key string, _ none) string { return key })
	return configWith(f.place(double, onDouble), endless, parts...)
}

// flakyMethod fails the first time that it sees an ID. So a retry that changed the ID would never succeed.
func flakyMethod() typed.Method {
	var seen sync.Map
	return flaky.By(func(_ context.Context, run typed.Run, n int) (int, error) {
		if _, again := seen.LoadOrStore(run.ID, true); !again {
			return 0, errors.New("the other system is down")
		}
		return 2 * n, nil
	})
}

func relayMethods() typed.Methods {
	runOf := func(tx *ringcore.Tx) string { return strings.TrimSuffix(string(tx.Key()), " relay") }
	return typed.Methods{
		relaySignal.By(func(tx *ringcore.Tx, n int) (none, error) {
			return none{}, number.Command().Send(tx, runOf(tx), n)
		}),
		relayStart.By(func(tx *ringcore.Tx, p program) (none, error) {
			return none{}, interpret.Command().Send(tx, runOf(tx), p)
		}),
		relayCancel.By(func(tx *ringcore.Tx, _ none) (none, error) {
			return none{}, interpret.CancelCommand().Send(tx, runOf(tx), none{})
		}),
	}
}

// randomProgram has no opOutage once it or a parent has something to undo, since an undone run cannot go on.
func randomProgram(r *rand.Rand, depth int, undoes bool) (p program) {
	for range 2 + r.IntN(7) {
		op := operation{Kind: opKind(r.IntN(int(opKinds))), N: 1 + r.IntN(9)}
		switch {
		case !undoes && r.IntN(4) == 0:
			op.Kind = opOutage
		case undoes && op.Kind == opOutage:
			op.Kind = opUndoOutage
		case r.IntN(4) == 0, depth > 0 && op.Kind == opAwaitCancel, depth == 2 && op.Kind == opChild, depth > 0 && op.Kind == opChildTwice:
			op.Kind = opNote
		case op.Kind == opChild:
			op.Child = randomProgram(r, depth+1, undoes)
		case op.Kind == opChildTwice:
			op.Child = randomProgram(r, depth+1, undoes).unattended()
		}
		undoes = undoes || op.Kind == opNote || op.Kind == opUndoOutage
		p = append(p, op)
	}
	return p
}

// unattended takes out of p what waits for the test, which cannot tell which of two children of one key is open.
func (p program) unattended() program {
	for i, op := range p {
		if op.Kind == opSignalWins || op.Kind == opAwaitCancel {
			p[i].Kind = opTask
		}
		p[i].Child = op.Child.unattended()
	}
	return p
}

// textLength is that of opLongText: from just over 256 KiB to nearly 960 KiB.
func (op operation) textLength() int { return 257<<10 + (op.N-1)*89_000 }

func childKey(key string, i int) string { return fmt.Sprint(key, "/", i) }

func onInterpret(w *workflow.Run, p program) (v verdict, _ error) {
	for i, op := range p {
		w.Label(op.label())
		n, err := op.run(w, i)
		if err != nil {
			return verdict{}, err
		}
		v = verdict{Run: op.Run, Sum: 3*v.Sum + n}
	}
	return v, nil
}

const year = 365 * 24 * time.Hour

func (op operation) run(w *workflow.Run, i int) (int, error) {
	ledger, _, _ := strings.Cut(w.Key(), "/")
	switch op.Kind {
	case opNote:
		w.Undo(func() error { return workflow.Call(w, note, ledger, -op.N).Err() })
		return workflow.Call(w, note, ledger, op.N).Wait()
	case opTask:
		return op.readDoubled(w, workflow.Do(w, op.drawnDouble(), op.stamp(op.N)))
	case opFanOut:
		first, second, third := workflow.Do(w, double, op.stamp(op.N)), workflow.Do(w, double, 1), workflow.Do(w, double, 3)
		if err := errors.Join(third.Err(), second.Err()); err != nil {
			return 0, err
		}
		return op.readDoubled(w, first)
	case opEach:
		outcomes, err := workflow.Each(w, op.drawnDouble(), upTo(op.N), workflow.Pace{AtOnce: op.N % 4, PerSecond: float64(op.N % 3)})
		for item := range outcomes {
			outcomes[item].Value *= item // so their order counts
		}
		return sumOf(outcomes, err)
	case opTaskWins:
		task := workflow.Do(w, double, op.stamp(op.N))
		if _, err := wins(w, task, w.After(year)); err != nil {
			return 0, err
		}
		return op.readDoubled(w, task)
	case opTimerWins:
		_, err := wins(w, w.After(time.Duration(op.N)*time.Second), never.Next(w))
		return 1, err
	case opSignalWins:
		signal := number.Next(w)
		if _, err := wins(w, signal, w.After(year)); err != nil {
			return 0, err
		}
		return op.read(w, signal)
	case opCancelTask:
		task := workflow.Do(w, endless, none{})
		_, err := wins(w, w.After(time.Second), task)
		task.Cancel()
		return 1, errors.Join(err, matches(task.Err(), workflow.ErrCanceled))
	case opUpdate:
		return workflow.Update(w, "count", func(count *int) (int, error) {
			*count++
			return *count, nil
		})
	case opRefusal:
		return 1, matches(workflow.Call(w, note, ledger, 0).Err(), errRefused)
	case opChild, opChildTwice, opCancelChild, opReplaceChild, opLostChild:
		return op.runChildren(w, childKey(w.Key(), i))
	case opTimeout, opSendOrStart, opLateSignal:
		return op.runNumbered(w, childKey(w.Key(), i))
	case opRemote, opRemoteEach, opCancelRemote, opOnce:
		return op.runOnWorker(w, i)
	case opBranches:
		return op.runBranches(w)
	case opOptions:
		return op.runWithOptions(w, i)
	case opNamed:
		return op.runNamed(w, childKey(w.Key(), i)+" named")
	case opKillAndBegin:
		return op.killAndBegin(w, childKey(w.Key(), i)+" killed")
	case opPoll, opFinished, opStopChild:
		return op.runStopping(w, childKey(w.Key(), i))
	case opWait:
		if op.N > 0 {
			w.Undo(func() error { return w.After(time.Duration(op.N) * time.Second).Err() })
		}
		return never.Next(w).Wait()
	case opHeartbeat:
		return op.readDoubled(w, workflow.Do(w, beating, op.stamp(op.N)))
	case opLoop:
		return workflow.Child(w, looping, childKey(w.Key(), i)+" loop", loopState{Left: op.N}).Wait()
	case opInternal:
		if err := workflow.Call(w, inside.Command(), w.Key(), op.stamp(op.N)).Err(); err != nil {
			return 0, err
		}
		return op.read(w, inside.Next(w))
	case opLongText:
		if op.N%2 == 0 {
			return workflow.Call(w, weighCall, ledger, strings.Repeat("x", op.textLength())).Wait()
		}
		return workflow.Do(w, weighTask, strings.Repeat("x", op.textLength())).Wait()
	case opOutage:
		if op.N%3 == 0 {
			return sumOf(workflow.Each(w, flaky, []int{1, op.N - 1}, workflow.Pace{AtOnce: 1}))
		}
		first, second, timer := workflow.Do(w, flaky, 1), workflow.Do(w, flaky, op.N), w.After(time.Second)
		if err := first.Err(); err != nil {
			return 0, err
		}
		n, err := second.Wait()
		return n, errors.Join(err, timer.Err())
	case opUndoOutage:
		w.Undo(func() error { return workflow.Do(w, flaky, op.N).Err() })
		return 1, nil
	case opFail:
		workflow.Do(w, endless, none{})
		return 0, errGivenUp
	}
	workflow.Call(w, note, ledger+" waits", op.Run)
	if op.N%2 == 0 {
		_, err := workflow.Each(w, endless, make([]none, op.N), workflow.Pace{AtOnce: 2})
		return 0, err
	}
	return never.Next(w).Wait()
}

func (op operation) runChildren(w *workflow.Run, key string) (int, error) {
	waits := op.first(program{{Kind: opWait}})
	switch op.Kind {
	case opChildTwice:
		if _, err := runChild(w, key, op.first(op.Child)); err != nil {
			return 0, err
		}
		return runChild(w, key, op.second(op.Child))
	case opCancelChild:
		child := workflow.Child(w, interpret, key, waits)
		if err := workflow.Call(w, interpret.CancelCommand(), key, none{}).Err(); err != nil {
			return 0, err
		}
		return 1, matches(child.Err(), workflow.ErrCanceled)
	case opReplaceChild:
		workflow.Child(w, interpret, key, op.first(program{{Kind: opWait, N: op.N}})).Cancel()
		return runChild(w, key, op.second(program{{Kind: opTask, N: op.N}}))
	case opLostChild:
		child := workflow.Child(w, interpret, key+" lost", waits)
		if err := workflow.Call(w, purgeKey, key+" lost", none{}).Err(); err != nil {
			return 0, err
		}
		return 1, matches(child.Err(), workflow.ErrKilled)
	}
	return runChild(w, key, op.first(op.Child))
}

func runChild(w *workflow.Run, key string, p program) (int, error) {
	v, err := workflow.Child(w, interpret, key, p).Wait()
	if errors.Is(err, errGivenUp) {
		return -1, nil
	}
	if err == nil && v.Run != p[0].Run {
		err = noteMisread(w, v.Run)
	}
	return v.Sum, err
}

func wins[R any](w *workflow.Run, winner *workflow.Future[R], loser workflow.Step) (value R, _ error) {
	if first, err := w.First(loser, winner); first != winner {
		return value, fmt.Errorf("the wrong step has won: %v", err)
	}
	return winner.Wait()
}

func matches(err, want error) error {
	if !errors.Is(err, want) {
		return fmt.Errorf("got %v, want %v", err, want)
	}
	return nil
}

// model is what a program and its children must write to the ledger, and the signals that they need.
type model struct {
	ledger  []int
	signals []keyedSignal
	updated []string // a key for each opUpdate, since its state outlasts its runs
}

type keyedSignal struct {
	key string
	n   int
}

func (m *model) run(key string, p program) (sum int, _ error) {
	var undos []int
	for i, op := range p {
		n := 1
		switch op.Kind {
		case opNote:
			undos = slices.Insert(undos, 0, -op.N)
			m.ledger = append(m.ledger, op.N)
			n = len(m.ledger)
		case opBranches, opTask, opFanOut, opTaskWins, opOutage, opHeartbeat, opReplaceChild, opRemote, opRemoteEach, opCancelRemote, opOnce:
			n = 2 * op.N
		case opLoop:
			n = (op.N - 1) / roundsPerJournal
		case opNamed, opKillAndBegin, opInternal, opTimeout, opSendOrStart, opLateSignal:
			n = op.N
		case opPoll, opFinished, opStopChild, opOptions:
			n = op.N
		case opEach:
			n = 0
			for item := range op.N {
				n += 2 * item * item
			}
		case opSignalWins:
			m.signals = append(m.signals, keyedSignal{key, op.stamp(op.N)})
			n = op.N
		case opUpdate:
			m.updated = append(m.updated, key)
			n = len(slices.DeleteFunc(slices.Clone(m.updated), func(other string) bool { return other != key }))
		case opLongText:
			n = op.textLength()
		case opChildTwice:
			m.run(childKey(key, i), op.first(op.Child))
			n, _ = m.run(childKey(key, i), op.second(op.Child))
		case opChild:
			n, _ = m.run(childKey(key, i), op.first(op.Child))
		case opFail:
			m.ledger = append(m.ledger, undos...)
			return -1, errGivenUp
		case opAwaitCancel:
			m.ledger = append(m.ledger, undos...)
			return -1, workflow.ErrCanceled
		}
		sum = 3*sum + n
	}
	return sum, nil
}

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/internal/testkit/testcluster"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// Here random programs meet random releases. Each step's outcome repeats what the step was for, so the function can
// tell when it gets that of another.
type (
	intent struct {
		Target          string
		Changed, Undoes bool
	}

	payment struct {
		For intent
		Fee int
	}

	// An act is a payment by a call, a task or a child, and then a wait for a signal.
	act struct {
		Kind     actKind
		By       int
		Swallows bool // a cancel
	}

	actKind int
)

const (
	actPlain   actKind = iota
	actChanged         // by the change split
	actMoved           // to another target, without Has
	actLimited         // is refused, unless the release is lenient
	actKinds
)

// The stages in the life of a change.
const (
	unchanged = iota
	gated
	onlyAsked
	retired
)

var (
	play     = workflow.Workflow[[]act, int]{Service: "flows", Name: "play"}
	payChild = workflow.Workflow[payment, intent]{Service: "flows", Name: "child"}
	payTask  = typed.Task[payment, intent]{Service: "flows", Name: "task"}
	payCall  = typed.Command[payment, intent]{Service: "flows", Name: "call"}
	split    = workflow.Change{Name: "split"}
)

// version is a release of the code that plays acts.
type version struct {
	t              *testing.T
	stage, fee     int
	moved, lenient bool
}

func (v version) services() []ringcore.Service {
	parts := []workflow.Part{
		number, play.By(v.play),
		payCall.By(func(_ *ringcore.Tx, p payment) (intent, error) { return p.For, nil }),
		payTask.By(func(_ context.Context, _ typed.Run, p payment) (intent, error) { return p.For, nil }),
		payChild.By(func(w *workflow.Run, p payment) (intent, error) { return p.For, w.After(2 * time.Second).Err() }),
	}
	if v.stage == gated || v.stage == onlyAsked {
		parts = append(parts, split)
	}
	return []ringcore.Service{workflow.Service("flows", parts...)}
}

// play returns how many cancels it has swallowed.
func (v version) play(w *workflow.Run, acts []act) (swallowed int, _ error) {
	for i, a := range acts {
		want := intent{Target: fmt.Sprint(w.Key(), "/", i)}
		undo := intent{Target: want.Target, Undoes: true}
		w.Undo(func() error { return v.pay(w, a, undo) })
		switch {
		case a.Kind == actChanged:
			want.Changed = v.has(w)
		case a.Kind == actMoved && v.moved:
			want.Target += "/moved"
		case a.Kind == actLimited && !v.lenient:
			return 0, errGivenUp
		}
		err := v.pay(w, a, want)
		if err == nil && want.Changed {
			err = v.pay(w, a, want)
		}
		if err != nil && !a.Swallows {
			return 0, err
		}
		if err != nil && w.Canceled() {
			swallowed++
		}
	}
	return swallowed, nil
}

func (v version) has(w *workflow.Run) bool {
	switch v.stage {
	case gated:
		return w.Has(split)
	case onlyAsked:
		w.Has(split)
	}
	return v.stage != unchanged
}

func (v version) pay(w *workflow.Run, a act, want intent) error {
	var step *workflow.Future[intent]
	switch p := (payment{want, v.fee}); {
	case a.By == 0:
		step = workflow.Child(w, payChild, want.Target, p)
	case a.By == 1 && a.Kind != actMoved: // a task has no key
		step = workflow.Do(w, payTask, p)
	default:
		step = workflow.Call(w, payCall, want.Target, p)
	}
	got, err := step.Wait()
	if err == nil && got != want {
		v.t.Errorf("a step for %+v has got the outcome of one for %+v", want, got)
	}
	if errors.Is(err, workflow.ErrCanceled) && w.Canceled() && !want.Undoes {
		return err
	}
	return number.Next(w).Err() // a child's key may be taken, which is no reason to stop
}

// performance is one run of play.
type performance struct {
	key       string
	acts      []act
	mayBeHeld bool
	cancels   int  // that were acknowledged
	restored  bool // which may have taken cancels back, or brought cancelled children
}

func (p *performance) has(kind actKind) bool {
	return slices.ContainsFunc(p.acts, func(a act) bool { return a.Kind == kind })
}

// theatre is a cluster that plays random programs.
type theatre struct {
	*testcluster.Cluster
	version
	rand   *rand.Rand
	runs   []*performance
	backup string
}

func openTheatre(t *testing.T, nodes int, story func(*theatre)) {
	first := version{t: t}
	cfg := node.Config{Partitions: 8, WithoutKV: true, Services: first.services()}
	testcluster.Simulate(t, nodes, cfg, func(t *testing.T, c *testcluster.Cluster) {
		story(&theatre{Cluster: c, version: version{t: t}, rand: testenv.Rand(t)})
	})
}

func (th *theatre) start(acts ...act) *performance {
	p := &performance{key: fmt.Sprint("run", len(th.runs)), acts: acts}
	th.Must(play.Start(th.t.Context(), th.Node(0), p.key, acts))
	th.runs = append(th.runs, p)
	return p
}

func (th *theatre) startSome() {
	for range 4 {
		acts := make([]act, 1+th.rand.IntN(3))
		for i := range acts {
			acts[i] = act{Kind: actKind(th.rand.IntN(int(actKinds))), By: th.rand.IntN(4), Swallows: th.rand.IntN(3) > 0}
		}
		th.start(acts...)
	}
}

// accepted reports whether a run has taken a signal or a cancel.
func (th *theatre) accepted(err error) bool {
	if !errors.Is(err, ringcore.ErrConflict) {
		th.Must(err)
	}
	return err == nil
}

// open returns the runs that can go on, and checks those that are held.
func (th *theatre) open() (open []*performance) {
	for _, p := range th.runs {
		status, err := play.Status().Do(th.t.Context(), th.Node(0), p.key, none{})
		th.Must(err)
		if status.State == workflow.Held && !p.mayBeHeld {
			th.t.Fatalf("%+v is held: %s", p, status.Reason)
		}
		if status.State == workflow.Running || status.State == workflow.Undoing {
			open = append(open, p)
		}
	}
	return open
}

// poke signals or cancels some of the runs.
func (th *theatre) poke() {
	for _, p := range th.open() {
		switch th.rand.IntN(8) {
		case 0:
			for range 1 + th.rand.IntN(3) {
				err := play.Cancel(th.t.Context(), th.Node(0), p.key)
				if th.accepted(err) && !th.completedUncanceled(p) {
					p.cancels++
				}
			}
		case 1, 2:
			th.accepted(number.Send(th.t.Context(), th.Node(0), p.key, 1))
		}
	}
}

// completedUncanceled reports whether the run had completed before its first cancel came.
func (th *theatre) completedUncanceled(p *performance) bool {
	status, err := play.Status().Do(th.t.Context(), th.Node(0), p.key, none{})
	th.Must(err)
	return status.State == workflow.Completed && status.Cancels == 0
}

// deploy goes node by node.
func (th *theatre) deploy(next version) {
	th.Logf("deploy %+v", next)
	for _, p := range th.runs {
		rolledBack := next.stage < th.stage && p.has(actChanged)
		moved := next.moved != th.moved && p.has(actMoved)
		limited := next.lenient != th.lenient && p.has(actLimited)
		p.mayBeHeld = p.mayBeHeld || rolledBack || moved || limited
	}
	th.version = next
	for _, n := range th.Nodes() {
		th.Restart(n, func(s *testcluster.Spec) { s.Services = next.services() })
		th.Settle()
		th.poke()
	}
}

// awaitChange waits until no node sends a new run down the old steps.
func (th *theatre) awaitChange() {
	for _, n := range th.Nodes() {
		testcluster.Eventually(th.t, n.Name()+" uses the change", func() error {
			if n.Capability("flows."+split.Name) == 0 {
				return errors.New("some member still lacks it")
			}
			return nil
		})
	}
}

func (th *theatre) backUp() {
	th.backup = filepath.Join(testenv.MemoryDir(th.t), "backup")
	th.Must(th.TryBackup(th.Node(0), th.backup, ""))
}

func (th *theatre) merge() {
	th.Must(th.TryRestore(th.Node(0), th.backup))
	th.Settle()
	for _, p := range th.runs {
		p.restored = true
	}
}

// finish lets each run end, and kills those that are held.
func (th *theatre) finish() {
	for round := 0; ; round++ {
		open := th.open()
		if len(open) == 0 {
			break
		}
		if round == 40 {
			th.t.Fatalf("%+v does not end", open[0])
		}
		for _, p := range open {
			th.accepted(number.Send(th.t.Context(), th.Node(0), p.key, 1))
		}
		time.Sleep(time.Second)
	}
	for _, p := range th.runs {
		th.Must(play.Kill(th.t.Context(), th.Node(0), p.key))
		swallowed, err := play.Result(th.t.Context(), th.Node(0), p.key)
		if err == nil && swallowed != p.cancels && !p.restored && !p.mayBeHeld {
			th.t.Errorf("%+v has seen %d cancels", p, swallowed)
		}
	}
}

func TestRandomReleasesGiveEachStepItsOwnOutcome(t *testing.T) {
	testenv.Slow(t)
	openTheatre(t, 3, func(th *theatre) {
		backupAt := th.rand.IntN(3)
		mergeAt := backupAt + th.rand.IntN(3)
		for round := range 5 {
			th.startSome()
			if round == backupAt {
				th.backUp()
			}
			th.poke()
			if round == mergeAt {
				th.merge()
			}
			r := th.rand
			th.deploy(version{t: th.t, stage: r.IntN(onlyAsked), fee: r.IntN(2), moved: r.IntN(3) == 0, lenient: r.IntN(2) == 0})
		}
		next := th.version
		next.stage = gated
		th.deploy(next)
		th.awaitChange()
		th.finish() // the change can be retired once no run on the old steps is left
		for _, next.stage = range []int{onlyAsked, retired} {
			th.startSome()
			th.deploy(next)
		}
		th.finish()
	})
}

// The backup lacks the child, which therefore stays, and answers a step that is gone.
func TestAnswerFromBeforeARestoreReachesNoOtherStep(t *testing.T) {
	fn := func(w *workflow.Run, n int) (int, error) {
		said, err := readsOne(w, 0)
		if n != 0 {
			return n, err
		}
		return workflow.Child(w, flow, fmt.Sprint("child", said), said).Wait()
	}
	cfg := node.Config{Partitions: 8, WithoutKV: true, Services: config(flow.By(fn)).Services}
	testcluster.Simulate(t, 1, cfg, func(t *testing.T, c *testcluster.Cluster) {
		signal := func(key string, n int) {
			c.Must(number.Send(t.Context(), c.Node(0), key, n))
			time.Sleep(5 * time.Second)
		}
		dir := filepath.Join(testenv.MemoryDir(t), "backup")
		c.Must(flow.Start(t.Context(), c.Node(0), "parent", 0))
		c.Must(c.TryBackup(c.Node(0), dir, ""))
		signal("parent", 1)
		c.Must(c.TryRestore(c.Node(0), dir))
		signal("parent", 2)
		signal("child1", 0)
		signal("child2", 0)
		if got, err := flow.Result(t.Context(), c.Node(0), "parent"); got != 2 {
			t.Errorf("the parent has got %d, %v", got, err)
		}
	})
}

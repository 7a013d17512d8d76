package workflow_test

import (
	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/ringcoretest"
	"github.com/ringcore/ringcore/workflow"
)

type interpreter = func(*workflow.Run, program) (verdict, error)

// onInterpretV2 gives the results of onInterpret, but neither fits a run of the other.
func onInterpretV2(w *workflow.Run, p program) (verdict, error) {
	w.Now()
	return onInterpret(w, p)
}

// drawEarlier returns the functions of a release. In every second seed, each of two releases has the other's function as
// an earlier one, so that any node can go on with any run. In the other seeds, the releases are alike.
func drawEarlier(seed uint64, f workflow.Workflow[program, verdict], current, other interpreter) []workflow.Part {
	only := onInterpret
	if f.StopOnCancel {
		only, current, other = stubborn(only), stubborn(current), stubborn(other)
	}
	if testenv.NewRand(seed, "earlier").IntN(2) == 0 {
		return []workflow.Part{f.By(only)}
	}
	return []workflow.Part{f.By(current), f.Earlier(other)}
}

// rollOut restarts one node after another with a release.
func rollOut(c *ringcoretest.Cluster, release ringcore.Config) {
	for _, n := range c.Nodes() {
		c.Stop(n)
		c.RestartWith(n, release)
		c.Settle()
	}
}

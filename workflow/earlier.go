package workflow

import (
	"fmt"
	"path"
	"reflect"
	"runtime"

	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow/internal/record"
)

// Earlier adds a function that the workflow had in an earlier release. It is the way out if changed steps were deployed
// without a [Change], so that some open runs fit only the old function, and others only the new one:
//
//	workflow.Service("orders", checkout.By(onCheckout), checkout.Earlier(onCheckoutV1))
//
// A run whose journal does not fit the function of By goes on with the first Earlier function that it fits, in the order
// in which they are passed to [Service]. List the newest first. Cancels, Undo functions and retries follow the same
// choice. A run is still held (suspended) if none fits, or if a function panics before it differs from the journal.
//
// Earlier does not pin runs to old code. Nothing records which function has started a run. So a run takes the current
// function whenever that fits its steps so far: if it has not reached the changed steps yet, if only their arguments have
// changed, and after a [Workflow.Restart]. For a planned change use a Change, which is also safe while nodes of two
// releases run, and in a rollback.
//
// Keep the tasks, signals and changes that fn uses in the service. While a workflow has an Earlier function, each turn
// replays its run once more for each function that it tries. So delete fn when "ringcore service check" counts no runs on it.
func (f Workflow[A, R]) Earlier(fn func(w *Run, args A) (R, error)) Part {
	name := path.Base(runtime.FuncForPC(reflect.ValueOf(fn).Pointer()).Name())
	return earlierPart{definition: f.By(fn).(*definition), service: f.Service, goName: name}
}

// earlierPart is the result of Workflow.Earlier. Of its definition, only the name and the function count.
type earlierPart struct {
	definition *definition
	service    string
	goName     string
}

func (p earlierPart) register(s *service) typed.Methods {
	workflow := p.definition.name
	all := append(s.code.Earlier[workflow], p.definition.functionIn(s))
	record.Put(&s.code.Earlier, workflow, all)
	s.functions = append(s.functions, txstate.Function{Workflow: workflow, Earlier: len(all), Name: p.goName})
	s.earlier = append(s.earlier, p)
	return nil
}

// checkEarlier follows the registration of all parts, which may come in any order. Its result keeps a node from starting
// if an earlier function has no current one.
func (s *service) checkEarlier() (invalid typed.Methods) {
	for _, p := range s.earlier {
		current := s.workflows[p.definition.name]
		var why string
		switch {
		case p.service != s.name:
			why = fmt.Sprintf("it belongs to service %q: pass it to that service", p.service)
		case current == nil:
			why = "the workflow has no current function: also pass the result of its By"
		case current.args != p.definition.args: // a Restart would hand the current function arguments of the other type
			why = "its arguments have another type than those of the current function: call By and Earlier on the same Workflow"
		default:
			continue
		}
		invalid = append(invalid, typed.Invalid(fmt.Errorf("an Earlier function of the workflow %q: %s", p.definition.name, why)))
	}
	return invalid
}

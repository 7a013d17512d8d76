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
// A function fits a run if it takes the steps that the run's journal (event history) has recorded. Among the functions
// that fit, the run continues with the one that also gives those steps their recorded arguments, or else with the one
// that does so for the most steps, counted from the first. In a tie, the current function comes first, and then the others
// in the order in which they are passed to [Service], so list the newest first. The function is chosen in the same way
// when the run is cancelled, compensated or retried.
//
// The run is held (suspended) if no function fits. It is also held if a function panics while its steps still match the
// journal, unless another function matches the recorded arguments better.
//
// Earlier does not pin runs to old code, because nothing records which function has started a run. An old run uses the
// current function whenever that fits its steps so far. That is the case if the run has not reached the changed steps
// yet, or after a [Workflow.Restart]. For a planned change use a Change, which is also safe during a rolling deploy and a
// rollback.
//
// Keep passing the tasks, signals and changes that fn uses to Service. An Earlier function has a cost: each time that a
// run of the workflow advances, it is replayed once more for each function that is tried. So delete fn when "ringcore
// service check" reports that no runs use it.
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

package typed

import (
	"fmt"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/idempotency"
	"github.com/ringcore/ringcore/vnodes"
)

// Formerly returns a method that also accepts calls under its former names. Use it when you rename a method, so that
// stored timers, messages and tasks still run, and older Go and HTTP callers still work. Idempotency keys are shared by
// all the names, and so is a task's [Limit].
//
// List the names oldest first, because a task that runs as a workflow's step derives its run.ID (its idempotency key)
// from the first name. A release can also prepare for a rename by accepting the future name: a method that is still
// named "end", and will become "close", uses Formerly("end", "close"). After the rename, it lists only the old name:
//
//	closing.By(typed.Update(onClose)).Formerly("end")
func (f Method) Formerly(names ...string) Method {
	if f.oldest == "" && len(names) > 0 {
		f.oldest = names[0]
		if f.oldest == f.name && len(names) > 1 {
			names = names[1:]
		}
	}
	f.formerly = slices.Concat(f.formerly, names)
	f.policy.Formerly = new(f.formerly)
	return f
}

// Same reports whether a and b both name the same method in m. Each may be its present name or a former name.
//
// Deprecated: Not for authors. It is exported for package workflow.
func (m Methods) Same(a, b string) bool {
	for i := range m {
		if m[i].answersTo(a) && m[i].answersTo(b) {
			return true
		}
	}
	return false
}

// FirstName returns the oldest name that the task has among the methods; see [Method.Formerly].
//
// Deprecated: Not for authors. It is exported for package workflow.
func (t Task[A, R]) FirstName(m Methods) string {
	for i := range m {
		if f := &m[i]; f.kind == task && len(f.formerly) > 0 && f.answersTo(t.Name) {
			return f.oldest
		}
	}
	return t.Name
}

func (f *Method) answersTo(name string) bool {
	return f.name == name || slices.Contains(f.formerly, name)
}

// renamed returns the method that once had a name, as it was then; nil if there is none.
func (m Methods) renamed(kind, name string) *Method {
	for i := range m {
		if m[i].kind == kind && slices.Contains(m[i].formerly, name) {
			return m[i].under(name)
		}
	}
	return nil
}

// under returns f with its name and a former one exchanged. A reply is thus stored under the name that the caller
// has used, which a leader of the older release knows too.
func (f *Method) under(name string) *Method {
	other := *f
	other.name = name
	other.formerly = slices.Clone(f.formerly)
	other.formerly[slices.Index(f.formerly, name)] = f.name
	return &other
}

// checkFormerNames fails if a former name is in use. taken has the kinds and present names of all methods.
func (m Methods) checkFormerNames(taken map[[2]string]bool) error {
	for i := range m {
		f := &m[i]
		for _, name := range f.formerly {
			id := [2]string{f.kind, name}
			switch {
			case !f.callable():
				return fmt.Errorf("the %s %q has a former name, and only what is called can be renamed: remove Formerly", f.kind, f.name)
			case taken[id]:
				return fmt.Errorf("the %s %q was formerly %q, and that name is in use: a pending call must have one meaning, so choose another", f.kind, f.name, name)
			}
			taken[id] = true
		}
	}
	return nil
}

// formerEndpoints returns an endpoint for each former name.
func (f *Method) formerEndpoints() []vnodes.Endpoint {
	var all []vnodes.Endpoint
	for _, name := range f.formerly {
		e := f.endpoint()
		e.Name = name
		e.Call.Body = wire.AppendString(nil, name)
		e.JSONBody = header.Header{Marks: header.JSON}.Wrap(e.Call.Body)
		all = append(all, e)
	}
	return all
}

// repeatsUnderAnyName is repeats, also of a request that has used another name of the command.
func (r *request) repeatsUnderAnyName(sum idempotency.Hash, marks []byte) bool {
	return r.repeats(sum, marks) || slices.ContainsFunc(r.formerly, func(name string) bool {
		renamed := *r
		renamed.Method = r.under(name)
		return renamed.repeats(sum, marks)
	})
}

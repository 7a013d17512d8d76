package typed

import (
	"fmt"
	"slices"

	"github.com/ringcore/ringcore"
)

// Service builds an exact (strongly consistent) service from its methods, for ringcore.Config.Services:
//
//	typed.Service("bank", withdraw.By(typed.Update(onWithdraw)), get.By(typed.Read(onGet)))
//
// A node refuses to start if two methods of the same kind have the same name, if a method's declaration names a
// different Service, or if a task's Then or Else command is not among the methods.
func Service(name string, methods ...Method) ringcore.Service {
	all := Methods(slices.Clone(methods))
	for i := range all {
		all[i].listedIn = name
	}
	all = all.withIndexes()
	all.noteIfPlain()
	return ringcore.Service{Name: name, New: func(ringcore.Partition) ringcore.Vnode { return all }}
}

// callable reports whether f takes calls. The others only declare something.
func (f *Method) callable() bool { return f.takes.of != nil }

// checkListing fails if f does not belong in the Service that lists it.
func (f *Method) checkListing() error {
	switch {
	case f.listedIn == "" && f.index != nil:
		return fmt.Errorf("the index %q would never be updated: list the methods with typed.Service", f.name)
	case f.listedIn == "" || !f.callable():
		return nil
	case f.service != f.listedIn && f.alarm == nil:
		return fmt.Errorf("the %s %q is declared with Service %q, so no call of it would arrive here: declare it with Service %q, or move it",
			f.kind, f.name, f.service, f.listedIn)
	case f.blind:
		return fmt.Errorf("the command %q is Blind, and typed.Service is exact: remove Blind, or use typed.BlindMethods", f.name)
	}
	return nil
}

// Capability declares a feature flag that turns on when a rollout is complete. List it among a service's methods.
// tx.Capability(name) returns 1 while all nodes run a release that declares it and none was started with --hold
// NAME=0. Otherwise it returns 0.
//
// A name has 1 to 63 characters from a-z, 0-9, '.', '_' and '-', and begins with a letter. All services share one
// namespace, so begin the name with your service's name.
func Capability(name string) Method { return Method{kind: capability, name: name} }

// Invalid returns a method that keeps a node from starting, with err as the cause. A package that builds methods from
// its own declarations uses it to report a mistake in a declaration.
//
// Deprecated: Not for authors. It is exported for package workflow.
func Invalid(err error) Method { return Method{invalid: err} }

// DeclaredCapabilities returns the names given to [Capability]. A node calls it at its start.
//
// Deprecated: Not for authors. It is exported for the node.
func (m Methods) DeclaredCapabilities() []string {
	var names []string
	for i := range m {
		if m[i].kind == capability {
			names = append(names, m[i].name)
		}
	}
	for _, x := range m.indexers() {
		names = append(names, x.Capability())
	}
	return names
}

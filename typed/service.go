package typed

import (
	"fmt"
	"slices"

	"github.com/ringcore/ringcore"
)

// Service returns the exact service that consists of methods, for ringcore.Config.Services:
//
//	typed.Service("bank", withdraw.By(typed.Update(onWithdraw)), get.By(typed.Read(onGet)))
//
// A node does not start if two methods of one kind have the same name, one is declared for another service, or a task's
// Then or Else is not among them.
func Service(name string, methods ...Method) ringcore.Service {
	all := Methods(slices.Clone(methods))
	for i := range all {
		all[i].listedIn = name
	}
	all = all.withIndexes()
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

// Capability declares a capability of version 1 among a service's methods. tx.Capability(name) is 1 while all members
// run a release that declares it and none has --hold NAME=0, and else 0. A name is 1 to 63 of a-z, 0-9, '.', '_' and
// '-', a letter first. Names are shared by all services, so begin it with that of yours.
func Capability(name string) Method { return Method{kind: capability, name: name} }

// Invalid returns a method that keeps a node from starting, with err as the cause. It is for packages that turn
// declarations of their own into methods, and find a mistake in one.
func Invalid(err error) Method { return Method{invalid: err} }

// DeclaredCapabilities returns the names given to [Capability]. A node calls it at its start.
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

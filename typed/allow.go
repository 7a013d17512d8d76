package typed

import (
	"fmt"
	"slices"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// AnyCommand is a [Command] with any types of arguments and reply.
type AnyCommand interface{ fullName() commandName }

// Allow lists all commands that a worker may call with [Command.FromTask], during a try of this remote task. Call it on the
// result of [Task.Remote]. For a workflow's signal, list the signal's Command.
//
//	render.Remote().Allow(progress)
//
// A worker chooses which tasks it asks for. So once one task of a service has a list, the service's remote tasks without a list
// may call nothing. Allow without arguments is an empty list.
//
// In a service without any list, a try may call every command and signal that you have declared, even an Internal one, on the key
// that has started its task. It may not call Ringcore's own commands, such as the one that kills a run.
//
// The partition's leader checks each call, and refuses the others with the error forbidden.
func (f Method) Allow(commands ...AnyCommand) Method {
	if !f.policy.Remote && f.invalid == nil {
		f.invalid = fmt.Errorf("the %s %q has Allow, which limits only workers: call it on the result of a task's Remote, or remove it", f.kind, f.name)
	}
	f.allows = append([]commandName{}, f.allows...)
	for _, c := range commands {
		f.allows = append(f.allows, c.fullName())
	}
	return f
}

// checkAllowed fails if f allows a command that the service lacks. Only the methods of a Service are known to be all.
func (m Methods) checkAllowed(f *Method) error {
	for _, c := range f.allows {
		if f.listedIn != "" && (c.service != f.listedIn || m.named(command, []byte(c.name)) == nil) {
			return fmt.Errorf("the task %q allows the command %q of service %q, and can call only those of its own: list that command there, "+
				"or remove it from Allow", f.name, c.name, c.service)
		}
	}
	return nil
}

// Builtin marks the methods as Ringcore's own, and returns them.
//
// Deprecated: Not for authors. It is exported for package workflow.
func (m Methods) Builtin() Methods {
	for i := range m {
		m[i].builtin = true
	}
	return m
}

// Carrying returns a command that also does the work of another, whose name it finds in its JSON arguments. A worker must be
// allowed both.
//
// Deprecated: Not for authors. It is exported for package workflow.
func (f Method) Carrying(nameIn func(args []byte) string) Method {
	f.carries = nameIn
	return f
}

// Narrowing returns a command that does nothing which the named one could not do. A worker that is allowed that may call it too.
//
// Deprecated: Not for authors. It is exported for package workflow.
func (f Method) Narrowing(name string) Method {
	f.narrows = name
	return f
}

// CheckCommand implements taskcall.Remote. A call that names no method is left to the vnode, which may have further commands.
func (m remoteTasks) CheckCommand(body, cmd []byte) error {
	call, unknown := m.lookUp(command, cmd)
	if !slices.ContainsFunc(m.Methods, func(f Method) bool { return f.allows != nil }) {
		if unknown == nil && call.builtin {
			return ringcore.Errorf(wire.Forbidden, "the command %q is Ringcore's own, and a worker may not call it: declare a command of your own", call.name)
		}
		return nil
	}
	if unknown != nil {
		return unknown
	}
	f, err := m.lookUp(task, body)
	if err != nil {
		return err
	}
	if !f.mayCall(call.Method) {
		return f.errNotAllowed(call.name)
	}
	if call.carries == nil {
		return nil
	}
	name := call.carries(call.args)
	if carried := m.named(command, []byte(name)); carried == nil || !f.mayCall(carried) {
		return f.errNotAllowed(name)
	}
	return nil
}

// mayCall reports whether the task f allows c, under any of its names.
func (f *Method) mayCall(c *Method) bool {
	return slices.ContainsFunc(f.allows, func(listed commandName) bool { return c.answersTo(listed.name) || c.narrows == listed.name })
}

func (f *Method) errNotAllowed(name string) error {
	return ringcore.Errorf(wire.Forbidden, "a worker's try of the task %q may not call %.255q: if it should, add that to the task's Allow on the nodes",
		f.name, name)
}

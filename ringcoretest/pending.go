package ringcoretest

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/jsoncodec"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/vnodes/host"
)

// Pending is a message, a timer or a task that a handler has created in a [Sandbox]. Lists of them are sorted by
// Key. Within a key, timers are sorted by Due. Tasks, and the messages from any one sender, are in the order of
// their creation.
type Pending[A any] struct {
	Key  string // the key on which it would run
	Args A
	Name string    // of a timer, or of a task that is Named
	Due  time.Time // of a timer, in UTC
}

// Sent returns all messages that handlers have sent to cmd with Send or Ask. The service of cmd need not be in the
// sandbox.
func Sent[A, R any](s *Sandbox, cmd typed.Command[A, R]) []Pending[A] {
	s.t.Helper()
	return pending[A](s, "message", cmd.Service, cmd.Name, cmd.Codec)
}

// Timers returns the timers that would run cmd. Timers that were replaced or cancelled are not included.
func Timers[A, R any](s *Sandbox, cmd typed.Command[A, R]) []Pending[A] {
	s.t.Helper()
	return pending[A](s, "timer", cmd.Service, cmd.Name, cmd.Codec)
}

// Started returns all starts of task so far, except those that were cancelled.
func Started[A, R any](s *Sandbox, task typed.Task[A, R]) []Pending[A] {
	s.t.Helper()
	return pending[A](s, "task", task.Service, task.Name, task.Codec)
}

func pending[A any](s *Sandbox, kind, service, method string, codec typed.Codec) (all []Pending[A]) {
	s.t.Helper()
	if codec == nil {
		codec = typed.JSON{}
	}
	envelope, _ := codec.(jsoncodec.Envelope) // of a command that names a workflow's run
	for _, call := range s.callsTo(service) {
		name, args, _ := header.Method(call.Body)
		h, _ := header.Parse(call.Body, header.Task)
		args, isForRun := envelope.Open(args)
		if call.Kind != kind || string(name) != method || !isForRun || h.Envelope.Canceled {
			continue
		}
		p := Pending[A]{Key: string(call.Key), Name: call.Name}
		if kind == "timer" {
			p.Due = call.Time.UTC()
		}
		if err := codec.Unmarshal(args, &p.Args); err != nil {
			s.t.Fatalf("the arguments of the %s %q for key %q are no %T: %v", kind, method, p.Key, p.Args, err)
		}
		all = append(all, p)
	}
	slices.SortStableFunc(all, func(a, b Pending[A]) int { return cmp.Compare(a.Key, b.Key) })
	return all
}

// callsTo returns the deferred calls that would run in a service. A message is stored by its sender.
func (s *Sandbox) callsTo(service string) (calls []host.DeferredCall) {
	s.t.Helper()
	for _, holder := range s.host.Deferred() {
		_, err := s.Cover(s.t.Context(), holder.Service, host.ListDeferred(false, nil), ringcore.CoverOptions{}, func(it ringcore.CoverItem) error {
			call, err := host.ParseDeferred(it.Partition, &it.Item)
			if cmp.Or(call.To, wire.ServiceID(holder.Service)) == wire.ServiceID(service) {
				calls = append(calls, call)
			}
			return err
		})
		if err != nil {
			s.t.Fatalf("list the calls of service %s: %v", holder.Service, err)
		}
	}
	return calls
}

package work

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// The limits of requests.
const (
	MaxName    = 255 // bytes in the name of a worker, a task, a queue or a command
	MaxTasks   = 256
	MaxQueues  = 1024
	MaxFree    = 1000
	MaxLost    = 16
	MaxReports = 128 // in one request
	maxID      = 64

	// MaxValue is the size of a result or of a command's arguments.
	MaxValue = 1 << 20
	// MaxBody is the size of a report or a command. It leaves room for base64, and for a handle with a long key.
	MaxBody = 4 << 20
)

// Request is a *Poll, a *Report, *Reports or a *Command.
type Request interface{ Check() error }

// Reply is an *Assignment, a *Ruling, *Rulings or a *Receipt.
type Reply interface {
	// Complete reports whether it has what a node always sends. Other JSON is from something else on the route.
	Complete() bool
}

// Complete implements Reply.
func (a *Assignment) Complete() bool { return a.Tries != nil }

// Complete implements Reply.
func (r *Ruling) Complete() bool { return r.Verdict == Run || r.Verdict == Cancel || r.Verdict == Done }

// Complete implements Reply.
func (r *Receipt) Complete() bool {
	return r.Reply != nil || r.ReplyBase64 != nil || r.Error != nil || r.Over
}

// Complete implements Reply.
func (r *Rulings) Complete() bool { return r.Verdict == Again || r.Ruling.Complete() }

// InvalidBody is the member "reason" of a problem document by which a node refuses what a request contains. No other node would
// take that request. Any other refusal is a reason to send it again.
const InvalidBody = "invalid_body"

func badRequest(format string, args ...any) error {
	return wire.Errorf(wire.BadRequest, format, args...)
}

// CheckName fails unless name can be that of a worker, a task, a queue or a command. what says which it is.
func CheckName(what, name string) error {
	if name == "" || len(name) > MaxName || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return badRequest("the %s %.64q has no valid name: use 1 to %d bytes of UTF-8 without control characters", what, name, MaxName)
	}
	return nil
}

func checkNames(what string, names []string) error {
	for _, name := range names {
		if err := CheckName(what, name); err != nil {
			return err
		}
	}
	return nil
}

// Check says what is wrong with p.
func (p *Poll) Check() error {
	badID := func(id string) bool { return id == "" || len(id) > maxID }
	switch {
	case len(p.Tasks) == 0 || len(p.Tasks) > MaxTasks:
		return badRequest("the worker has %d tasks: name 1 to %d", len(p.Tasks), MaxTasks)
	case len(p.Queues) > MaxQueues:
		return badRequest("the worker has %d queues: name at most %d", len(p.Queues), MaxQueues)
	case p.Free < 0 || p.Free > MaxFree || p.Slots < 0:
		return badRequest("free is %d, and slots %d: ask for 0 to %d tries at a time, and give no negative slots", p.Free, p.Slots, MaxFree)
	case len(p.ID) > maxID || len(p.Lost) > MaxLost || slices.ContainsFunc(p.Lost, badID):
		return badRequest("the id of a poll has 1 to %d bytes, and lost lists at most %d: shorten them", maxID, MaxLost)
	case p.ID != "" && slices.Contains(p.Lost, p.ID):
		return badRequest("the poll lists its own id as lost: give each poll a new one")
	}
	for task, n := range p.Hung {
		if n < 1 || !slices.Contains(p.Tasks, task) {
			return badRequest("hung has %d for %.64q: give a positive count for some of the poll's tasks", n, task)
		}
	}
	for task, argument := range p.Ignored {
		if CheckName("argument", argument) != nil || !slices.Contains(p.Tasks, task) {
			return badRequest("ignored has %.64q for %.64q: name an argument in 1 to %d bytes, for some of the poll's tasks", argument, task, MaxName)
		}
	}
	if err := CheckName("worker", p.Worker); err != nil {
		return err
	}
	if err := checkNames("task", p.Tasks); err != nil {
		return err
	}
	return checkNames("queue", p.Queues)
}

// Check says what is wrong with r, apart from its handle.
func (r *Report) Check() error {
	hasResult := r.Result != nil || r.ResultBase64 != nil
	switch size := len(r.Result) + len(r.ResultBase64); {
	case r.Result != nil && r.ResultBase64 != nil, hasResult && r.Error != nil:
		return badRequest("the report has more than one of result, result_base64 and error: send one")
	case size > MaxValue:
		return wire.Errorf(wire.TooLarge, "the result has %d bytes, and at most %d are passed on: store it elsewhere and return its name, or report an error", size, MaxValue)
	case r.Next && !r.Final():
		return badRequest("the report has next, but its function still runs: send next only with a result or an error")
	case r.Error != nil:
		return r.Error.check()
	}
	return nil
}

// Check says what is wrong with r, apart from its handles.
func (r *Reports) Check() error {
	size := 0
	for _, one := range r.All() {
		if err := one.Check(); err != nil {
			return err
		}
		size += len(one.Result) + len(one.ResultBase64)
	}
	switch {
	case len(r.More) >= MaxReports || size > MaxValue:
		return badRequest("the request has %d reports, with %d bytes of results: send at most %d, with %d bytes",
			1+len(r.More), size, MaxReports, MaxValue)
	case r.HasNext() && len(r.Tasks) == 0, len(r.Tasks) > MaxTasks, len(r.Queues) > MaxQueues:
		return badRequest("the request has %d tasks and %d queues: with next, name 1 to %d tasks, and at most %d queues",
			len(r.Tasks), len(r.Queues), MaxTasks, MaxQueues)
	}
	return cmp.Or(checkNames("task", r.Tasks), checkNames("queue", r.Queues))
}

// Check says what is wrong with c, apart from its handle.
func (c *Command) Check() error {
	switch size := len(c.Args) + len(c.ArgsBase64); {
	case c.Number == 0:
		return badRequest("the command has no number: count the commands of a try from 1")
	case c.Args != nil && c.ArgsBase64 != nil:
		return badRequest("the command has both args and args_base64: send one")
	case size > MaxValue:
		return wire.Errorf(wire.TooLarge, "a task's command has %d bytes, and may have %d: split it", size, MaxValue)
	}
	return CheckName("command", c.Command)
}

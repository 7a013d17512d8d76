package deferred

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/admission"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/calls"
	"github.com/ringcore/ringcore/vnodes/host/internal/pending/tasks"
)

// Command implements taskcall.Try. It waits while the service is paused, or the partition takes no commands.
func (t *taskTry) Command(ctx context.Context, service string, cmd []byte) ([]byte, error) {
	if err := taskcall.CheckService(t.r.v.Service.Name, service); err != nil {
		return nil, err
	}
	if len(cmd) > calls.MaxBody {
		return nil, errLargeCommand(cmd)
	}
	t.entry.Writes.Store(true)
	t.entry.Pulse.BeginWait()
	defer t.entry.Pulse.EndWait()
	backoff := system.Backoff{First: 10 * time.Millisecond, Limit: recheck}
	for {
		if err := cmp.Or(t.over(), ctx.Err()); err != nil {
			return nil, err
		}
		reply, began, err := t.runCommand(ctx, cmd)
		if began {
			return reply, err
		}
		if t.over() == nil {
			system.Sleep(ctx, backoff.Next())
		}
	}
}

// runCommand makes one attempt to run cmd. If began is false, cmd has certainly not run, and the caller may repeat it.
func (t *taskTry) runCommand(ctx context.Context, cmd []byte) (reply []byte, began bool, err error) {
	needsNumber := t.needsRelay() || t.needsOtherReplica()
	switch {
	case needsNumber && t.mayNumber():
		return t.runNumbered(ctx, cmd)
	case t.needsRelay():
		return t.relayCommand(cmd)
	}
	receipt, doubt := t.runHere(tasks.Numbered{Command: cmd})
	if doubt != nil {
		return nil, true, errMayHaveRun(doubt)
	}
	return resultOf(receipt)
}

// needsRelay reports whether this replica has stopped leading since the try began, so that the try's commands must be
// relayed: sent through the router to the current leader.
func (t *taskTry) needsRelay() bool { return t.isDetached() || t.r.Ctx.Err() != nil }

// runHere runs cmd on the local vnode, which has started the try. It returns an error only if it is unknown whether cmd
// has taken effect. If cmd has certainly not run, the receipt is empty.
func (t *taskTry) runHere(cmd tasks.Numbered) (_ tasks.Receipt, doubt error) {
	f := &fencedCommand{try: t, cmd: cmd}
	err := t.r.v.RunOwn(t.r.Ctx, false, f.do)
	began := f.decided.Swap(true)
	switch {
	case !began:
		return tasks.Receipt{}, nil
	case err != nil:
		return tasks.Receipt{}, err
	}
	return f.receipt, nil
}

// needsOtherReplica reports whether the partition has two voters. A restart of the other one then leaves the commands
// that are under way undecided until it is back.
func (t *taskTry) needsOtherReplica() bool {
	voting := t.r.v.Gate().Voting
	return voting != nil && voting.Voters() == 2
}

func (t *taskTry) mayNumber() bool {
	return t.isPortable() && t.r.Config.Capability(taskcall.Capability) >= taskcall.NumberedVersion
}

// relayCommand sends cmd to the current leader without a sequence number, because some member's release supports none.
// So it cannot resend a command whose reply is lost.
func (t *taskTry) relayCommand(cmd []byte) (reply []byte, began bool, err error) {
	receipt, err := t.r.relay(t.r.Tries.Ctx, tasks.Relay{Command: cmd}, t)
	if mayRun(err) {
		return nil, true, errMayHaveRun(err)
	}
	return resultOf(receipt)
}

// runNumbered is runCommand with a sequence number, by which leaders drop duplicates. So if it is unknown whether cmd
// has run, it resends cmd until a leader tells its outcome.
func (t *taskTry) runNumbered(ctx context.Context, cmd []byte) (reply []byte, began bool, err error) {
	t.prepared.Do(func() { t.numbering = make(chan struct{}, 1) })
	select {
	case t.numbering <- struct{}{}:
		defer func() { <-t.numbering }()
	case <-ctx.Done():
		return nil, false, nil
	}
	if t.over() != nil { // the try has ended while this call waited for the previous command
		return nil, false, nil
	}
	t.numbered++
	request := tasks.Relay{Numbered: &tasks.Numbered{Number: t.numbered, Command: cmd}}
	receipt, doubt := t.sendFirst(request)
	backoff := system.Backoff{First: 10 * time.Millisecond, Limit: recheck}
	for doubt != nil && !receipt.Ran {
		backoff.Sleep(ctx)
		if ctx.Err() != nil || t.over() != nil || !t.mayNumber() {
			return nil, true, errMayHaveRun(doubt)
		}
		receipt, _ = t.r.relay(t.r.Tries.Ctx, request, t) // an error leaves open whether the first request has run
	}
	return resultOf(receipt)
}

// sendFirst makes the first request for a numbered command. It returns an error only if it is unknown whether the
// command has run. It prefers the local vnode, because a relay keeps only the code and the text of the handler's error.
func (t *taskTry) sendFirst(request tasks.Relay) (_ tasks.Receipt, doubt error) {
	if !t.needsRelay() {
		return t.runHere(*request.Numbered)
	}
	receipt, err := t.r.relay(t.r.Tries.Ctx, request, t)
	if mayRun(err) {
		return receipt, err
	}
	return receipt, nil
}

func resultOf(receipt tasks.Receipt) (reply []byte, began bool, err error) {
	if receipt.Failed != nil {
		return nil, true, receipt.Failed
	}
	if receipt.Code != wire.OK {
		return nil, true, &wire.Error{Code: receipt.Code, Message: string(receipt.Reply)}
	}
	return receipt.Reply, receipt.Ran, nil
}

func errLargeCommand(cmd []byte) error {
	return wire.Errorf(wire.TooLarge, "a task's command has %d bytes, and may have %d: split it", len(cmd), calls.MaxBody)
}

func errMayHaveRun(why error) error {
	return wire.Errorf(wire.Maybe, "the task's command may have run: %v", why)
}

// over returns why the try may run no more commands; nil if it may.
func (t *taskTry) over() error {
	err := context.Cause(t.ctx)
	if errors.Is(err, context.Canceled) {
		return taskcall.ErrFenced
	}
	return err
}

// fencedCommand is a command of a running task, which the vnode runs only if the try is still the task's valid one.
type fencedCommand struct {
	try     *taskTry
	cmd     tasks.Numbered // its Number is 0 if it will never be resent
	decided atomic.Bool    // set by the vnode before it runs cmd, or by the task when it gives the request up

	receipt tasks.Receipt
}

// do checks that the try is still the task's valid one, and runs the command atomically with that check.
func (f *fencedCommand) do(store calls.Store, r calls.Leader) (fatal error) {
	t := f.try
	// The task's record shows whether the try is still valid. A cancel, a purge and a failure each remove that record.
	// A later try has either put its own token there, or has begun after this one ended. Older releases write no
	// tokens, so while a member runs one, any change of term ends the try.
	superseded := r.Term() != t.tenure.term && !t.isPortable()
	if superseded || !store.Admits(t.key, t.entry.Token) {
		t.end()
	}
	if t.over() != nil || r.Full() || r.Yields(0) || !t.r.v.May(admission.Timer) {
		return nil
	}
	givenUp := f.decided.Swap(true)
	if givenUp {
		return nil
	}
	if f.cmd.Number > 0 {
		f.receipt, fatal = tasks.RunClaimed(store, r, t.r.v.Service, tasks.Try{Key: t.key, Token: t.entry.Token}, f.cmd)
		return fatal
	}
	failed, fatal := r.Run(tasks.CommandOf(&t.call, f.cmd.Command))
	f.receipt = tasks.Receipt{Ran: true, Reply: r.Reply(), Failed: failed}
	return fatal
}

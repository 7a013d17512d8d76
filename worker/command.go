package worker

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/taskcall"
	"github.com/ringcore/ringcore/internal/services/work"
	"github.com/ringcore/ringcore/typed"
)

const commandTimeout = 8 * time.Second

var errMaybe = wire.Errorf(wire.Maybe, "the try has ended before a node has answered its command, which may or may not have run")

// Command implements taskcall.Try. It repeats the command under its number until a node answers.
func (t *try) Command(ctx context.Context, service string, cmd []byte) ([]byte, error) {
	if err := taskcall.CheckService(t.service, service); err != nil {
		return nil, err
	}
	h, call := header.Parse(cmd, header.Once)
	name, args, _ := wire.CutBytes(call) // package typed has written it
	c := &work.Command{Handle: t.Handle, Command: string(name), ArgsBase64: append([]byte{}, args...), IdempotencyKey: h.Once}

	t.pulse.BeginWait()
	defer t.endWait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()
	select {
	case t.commanding <- struct{}{}:
		defer func() { <-t.commanding }()
	case <-ctx.Done():
		return nil, t.notRun(ctx)
	}
	t.number++
	c.Number = t.number
	if err := c.Check(); err != nil {
		return nil, typed.Permanent(err)
	}
	return t.send(ctx, c)
}

// endWait restarts the heartbeat, here and on the node.
func (t *try) endWait() {
	if t.HeartbeatMS > 0 {
		t.beats.Add(1)
	}
	t.pulse.EndWait()
}

func (t *try) send(ctx context.Context, c *work.Command) ([]byte, error) {
	inDoubt := false
	for ctx.Err() == nil && t.ctx.Err() == nil {
		var receipt work.Receipt
		err := t.w.client.post(ctx, &t.at, commandTimeout, t.service, "command", c, &receipt)
		switch {
		case blameOf(err) == onBody && inDoubt:
			return nil, wire.Errorf(wire.Maybe, "the command %s may have run, and its repeat was refused: %v", c.Command, err)
		case blameOf(err) == onBody:
			return nil, wire.Errorf(wire.BadRequest, "the command %s has not run: %v", c.Command, err)
		case err != nil:
			inDoubt = inDoubt || !hadNoEffect(err)
			system.Sleep(ctx, retryPause)
		case receipt.Over && inDoubt:
			return nil, errMaybe
		case receipt.Over:
			return nil, taskcall.ErrFenced
		case receipt.Error != nil:
			return nil, receipt.Error.Err()
		default:
			return receipt.ReplyBase64, nil
		}
	}
	if inDoubt {
		return nil, errMaybe
	}
	return nil, t.notRun(ctx)
}

// notRun returns the error of a command that was not sent, since ctx or the try has ended.
func (t *try) notRun(ctx context.Context) error {
	if t.ctx.Err() != nil {
		return taskcall.ErrFenced
	}
	return ctx.Err()
}

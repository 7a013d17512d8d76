package main

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// One rate limit for the cluster: one key hands out turns. The task takes a turn, and not its workflow, so a retry needs one too.

const (
	textsPerSecond = 5
	longestWait    = 10 * time.Second // for a turn, within one try
)

// Turns is the state of a limit.
type Turns struct {
	Next time.Time `json:"next"`
}

var (
	notify   = workflow.Workflow[string, none]{Service: "texts", Name: "notify"}
	sendText = typed.Task[string, none]{Service: "texts", Name: "send", Timeout: time.Minute, Retry: forever, AtOnce: 10}
	takeTurn = typed.Command[none, time.Duration]{Service: "texts", Name: "take-turn"} // returns how long to wait for it

	errNoTurn = errors.New("the rate limit has no turn left")
)

func texts(limit *limiter, send outside) ringcore.Service {
	onSend := func(ctx context.Context, run typed.Run, text string) (none, error) {
		if err := limit.await(ctx); err != nil {
			return none{}, err
		}
		return send(ctx, run, text)
	}
	return workflow.Service("texts", notify.By(onNotify), sendText.By(onSend), takeTurn.By(typed.Update(onTakeTurn)))
}

func onNotify(w *workflow.Run, text string) (none, error) {
	return workflow.Do(w, sendText, text).Wait()
}

// onTakeTurn books nothing if the wait is too long.
func onTakeTurn(tx *ringcore.Tx, turns *Turns, _ none) (time.Duration, error) {
	wait := max(turns.Next.Sub(tx.Now()), 0)
	if wait <= longestWait {
		turns.Next = tx.Now().Add(wait + time.Second/textsPerSecond)
	}
	return wait, nil
}

// limiter lets tasks reach the key of the limit.
type limiter struct {
	node atomic.Pointer[ringcore.Node] // nil until the node is ready
}

func (l *limiter) await(ctx context.Context) error {
	node := l.node.Load()
	if node == nil {
		return errors.New("the node is not ready yet")
	}
	wait, err := takeTurn.Do(ctx, node, "provider", none{})
	if err != nil {
		return err
	}
	if wait > longestWait {
		return typed.RetryAfter(errNoTurn, wait)
	}
	select {
	case <-time.After(wait):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

package main

import (
	"context"
	"fmt"
	"iter"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

// chat is one user's conversation with the agent. Its key is that user's name.
type chat struct {
	Events int
	Busy   bool // the agent has not ended its answer
}

// event is what the user has "said", or the "begin", a "token" or the "end" of an answer.
type event struct{ Kind, Text string }

var (
	say     = typed.Command[string, int]{Service: "chat", Name: "say", Public: true}
	stop    = typed.Command[struct{}, struct{}]{Service: "chat", Name: "stop", Public: true}
	history = typed.Stream[event]{Service: "chat", Name: "history", Public: true}
	write   = typed.Command[event, int]{Service: "chat", Name: "write", Internal: true}
	failed  = typed.Command[typed.Failure, int]{Service: "chat", Name: "failed", Internal: true}
	answer  = typed.Task[string, event]{Service: "chat", Name: "answer", Then: write, Else: failed, AtOnce: 1000}
	events  = typed.Map[event]{Name: "events"}
	service = typed.Service("chat", say.By(typed.Update(onSay)), stop.By(onStop), history.By(onHistory),
		write.By(typed.Update(onWrite)), failed.By(typed.Update(onFailed)), answer.By(onAnswer), events.Declare())

	errNotYours = typed.NewError("not_your_chat", 403)
	errBusy     = typed.NewError("still_answering", 409)
)

func onSay(tx *ringcore.Tx, c *chat, prompt string) (int, error) {
	if tx.Caller() != string(tx.Key()) {
		return 0, errNotYours
	}
	if c.Busy {
		return 0, errBusy
	}
	if err := answer.Named("answer").Start(tx, prompt); err != nil {
		return 0, err
	}
	return onWrite(tx, c, event{"said", prompt})
}

func onStop(tx *ringcore.Tx, _ struct{}) (struct{}, error) {
	if tx.Caller() != string(tx.Key()) {
		return struct{}{}, errNotYours
	}
	tx.Cancel("answer")
	return struct{}{}, nil
}

func onHistory(tx *ringcore.Tx, from string) (iter.Seq2[string, event], error) {
	if tx.Caller() != string(tx.Key()) {
		return nil, errNotYours
	}
	return events.Ascend(tx, from, ""), nil
}

func onAnswer(ctx context.Context, _ typed.Run, prompt string) (event, error) {
	return event{Kind: "end"}, generate(ctx, prompt, func(e event) error {
		_, err := write.FromTask(ctx, e) // refused after a stop, and once another node has taken over
		return err
	})
}

func onWrite(tx *ringcore.Tx, c *chat, e event) (int, error) {
	c.Events++
	c.Busy = e.Kind != "end"
	return c.Events, events.Put(tx, fmt.Sprintf("%010d", c.Events), e)
}

func onFailed(tx *ringcore.Tx, c *chat, _ typed.Failure) (int, error) {
	return onWrite(tx, c, event{"end", "(stopped)"})
}

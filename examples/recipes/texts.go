package main

import (
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
	"github.com/ringcore/ringcore/workflow"
)

// One rate limit for the cluster: a Limit counts the tries of all runs on all nodes.

const textsPerSecond = 5

var (
	notify   = workflow.Workflow[string, none]{Service: "texts", Name: "notify", StopOnCancel: true} // under a key for each text
	sendText = typed.Task[string, none]{
		Service: "texts", Name: "send", Timeout: time.Minute, Retry: forever,
		Limit: typed.Limit{PerSecond: textsPerSecond},
	}
)

// texts needs a send whose idempotency key is run.Key: a start that is repeated after Workflow.Keep gets a new run.ID.
// If the provider answers 429, send returns typed.RetryAfter, which pauses all texts.
func texts(send outside) ringcore.Service {
	return workflow.Service("texts", notify.By(onNotify), sendText.By(send))
}

func onNotify(w *workflow.Run, text string) (none, error) {
	return workflow.Do(w, sendText, text).Wait()
}

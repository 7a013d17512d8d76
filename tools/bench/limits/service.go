package main

import (
	"context"
	"net/http"
	"time"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/typed"
)

type none = struct{}

// order asks for so many tasks that each call a URL.
type order struct {
	URL   string
	Tasks int
}

var (
	sms  = typed.Task[string, none]{Service: "outbox", Name: "sms", Limit: typed.Limit{PerSecond: 100}}
	hook = typed.Task[string, none]{
		Service: "outbox", Name: "hook", Timeout: 10 * time.Second, Retry: typed.Retry{For: typed.Forever},
		Limit: typed.Limit{AtOnce: 5}, LimitPer: typed.GroupOf(func(_, url string) string { return url }),
	}

	startSMS   = typed.Command[order, none]{Service: "outbox", Name: "start-sms"}
	startHooks = typed.Command[order, none]{Service: "outbox", Name: "start-hooks"}

	service = typed.Service("outbox", sms.By(callProvider), hook.By(callProvider), startSMS.By(starter(sms)), startHooks.By(starter(hook)))
)

func starter(task typed.Task[string, none]) func(*ringcore.Tx, order) (none, error) {
	return func(tx *ringcore.Tx, o order) (none, error) {
		for range o.Tasks {
			if err := task.Start(tx, o.URL); err != nil {
				return none{}, err
			}
		}
		return none{}, nil
	}
}

func callProvider(ctx context.Context, run typed.Run, url string) (none, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/"+run.Key, nil)
	if err != nil {
		return none{}, err
	}
	reply, err := http.DefaultClient.Do(request)
	if err != nil {
		return none{}, err
	}
	return none{}, reply.Body.Close()
}

package main

import (
	"context"
	"net/http"
	"strconv"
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

// spread asks for eachKey lookups, which are numbered from First on, and go round the groups.
type spread struct {
	URL           string
	First, Groups int
}

// lookupArgs is a call of a URL on behalf of a group.
type lookupArgs struct{ URL, Group string }

var (
	sms  = typed.Task[string, none]{Service: "outbox", Name: "sms", Limit: typed.Limit{PerSecond: 100}}
	hook = typed.Task[string, none]{
		Service: "outbox", Name: "hook", Timeout: 10 * time.Second, Retry: typed.Retry{For: typed.Forever},
		Limit: typed.Limit{AtOnce: 5}, LimitPer: typed.GroupOf(func(_, url string) string { return url }),
	}
	lookup = typed.Task[lookupArgs, none]{
		Service: "outbox", Name: "lookup",
		Limit: typed.Limit{AtOnce: 16}, LimitPer: typed.GroupOf(func(_ string, a lookupArgs) string { return a.Group }),
	}

	startLookups = typed.Command[spread, none]{Service: "outbox", Name: "start-lookups"}
	startSMS     = typed.Command[order, none]{Service: "outbox", Name: "start-sms"}
	startHooks   = typed.Command[order, none]{Service: "outbox", Name: "start-hooks"}

	service = typed.Service("outbox", sms.By(callProvider), hook.By(callProvider), startSMS.By(starter(sms)), startHooks.By(starter(hook)),
		lookup.By(onLookup), startLookups.By(onStartLookups))

	// pooled keeps its connections, so that short tasks measure their permits, and not the provider's accepts.
	pooled = &http.Client{Transport: &http.Transport{MaxConnsPerHost: 32, MaxIdleConnsPerHost: 32}}
)

func onStartLookups(tx *ringcore.Tx, s spread) (none, error) {
	for i := range eachKey {
		if err := lookup.Start(tx, lookupArgs{s.URL, strconv.Itoa((s.First + i) % s.Groups)}); err != nil {
			return none{}, err
		}
	}
	return none{}, nil
}

func onLookup(ctx context.Context, _ typed.Run, a lookupArgs) (none, error) {
	return none{}, post(ctx, pooled, a.URL)
}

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
	return none{}, post(ctx, http.DefaultClient, url+"/"+run.Key)
}

func post(ctx context.Context, web *http.Client, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, nil)
	if err != nil {
		return err
	}
	reply, err := web.Do(request)
	if err != nil {
		return err
	}
	return reply.Body.Close()
}

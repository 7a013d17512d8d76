package view

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/runcalls"
	"github.com/ringcore/ringcore/vnodes/host"
)

// EachItem calls fn with the items of batches that wait for their next try, and with the keys of their runs. It returns
// how many more f selects, and whether it has read all partitions. A member of release 6 lists no items.
func (c *Cluster) EachItem(ctx context.Context, service string, f runcalls.Filter, fn func(key string, item *runcalls.Item)) (more int, complete bool, _ error) {
	if !c.Vnodes.HasWorkflows(service) {
		return 0, true, nil
	}
	args, err := json.Marshal(f)
	if err != nil {
		return 0, false, err
	}
	query := header.Header{}.Call(runcalls.ItemsQuery, args)
	result, err := c.Router.Cover(ctx, service, query, dataplane.CoverOptions{R: 1}, func(it dataplane.CoverItem) error {
		var items runcalls.Items
		if err := json.Unmarshal(it.Item.Value, &items); err != nil {
			return err
		}
		for i := range items.Earliest {
			fn(string(it.Item.Key), &items.Earliest[i])
		}
		more += items.More
		return nil
	})
	if errors.Is(err, &wire.Error{Code: wire.NotSupported}) {
		return more, true, nil
	}
	return more, result.Complete, err
}

func describeItem(service, key string, item *runcalls.Item) admin.DeferredCall {
	shown := admin.DeferredCall{
		ID: item.ID(), Kind: "task", Service: service, Key: key, Name: fmt.Sprintf("items[%d]", item.Index),
		Method: item.Task, Time: item.Next, Tries: item.Tries, Error: item.Error,
	}
	if item.Queued {
		shown.WaitsFor = "earlier items of its group"
	}
	if json.Valid(item.Args) {
		shown.Args = item.Args
	}
	return shown
}

// identifyItem gives a call the ID and the tries of its item, if it is the try of one.
func identifyItem(call *host.DeferredCall) {
	h, _ := header.Parse(call.Body, header.Task)
	method, args, _ := header.Method(h.Envelope.Head)
	if string(method) != runcalls.Tried {
		return
	}
	if id, tries, ok := runcalls.IdentifyTry(args); ok {
		call.ID = id
		call.Tries += tries
	}
}

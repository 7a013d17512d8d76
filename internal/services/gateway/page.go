package gateway

import (
	"context"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/paging"
	"github.com/ringcore/ringcore/vnodes"
)

// page is list for one page. Its last item has the cursor of the next, so that the reply has the same type.
func (g *Gateway) page(ctx context.Context, c *admin.MethodCall, e *vnodes.Endpoint, call *wire.Call) ([]byte, error) {
	account := memory.NewAccount(g.budget)
	defer account.Release()
	if err := account.Grow(2 * paging.MaxBytes); err != nil {
		return nil, err
	}
	run := func(body []byte, emit func(paging.Item) error) error {
		return g.cover(c.Service)(ctx, body, call.Quorum, func(it vnodes.Item) error {
			return emit(paging.Item{Key: string(it.Key), Value: it.Value})
		})
	}
	h, _ := header.Parse(e.JSONBody, header.JSON)
	isTyped := h.Has(header.JSON)
	found, next, err := paging.Read(paging.Query{Body: call.Body, Windows: isTyped, Run: run}, c.After, c.Limit)
	if err != nil {
		return nil, err
	}
	items := make([]admin.MethodItem, len(found))
	for i, it := range found {
		value, err := decode(e, it.Value, wire.Internal)
		if err != nil {
			return nil, err
		}
		items[i] = admin.MethodItem{Key: it.Key, Value: value}
	}
	if next != "" {
		items[len(items)-1].Next = next
	}
	return encodeItems(items)
}

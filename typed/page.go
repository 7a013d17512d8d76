package typed

import (
	"bytes"
	"context"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/internal/services/paging"
)

// Paging says which page of a list is wanted. The zero value asks for the first page.
type Paging struct {
	After string `json:"after,omitempty"` // the Next of the page before
	Limit int    `json:"limit,omitempty"` // the most items to return, up to 1,000; 100 if zero
}

// Page is one page of a list. A page holds at most about 1 MiB, so it may have fewer items than Paging.Limit even
// though more follow. Keep reading until Next is empty.
type Page[T any] struct {
	Items []T    `json:"items"`
	Next  string `json:"next,omitempty"` // the cursor of the next page; it is valid on any node, and does not expire
}

// Page returns one page of items, in key order. Like All, it fails if a partition cannot be read. A record that
// matches the query throughout the pagination appears on exactly one page.
//
// Each call scans every partition until it has found enough items. To find a few keys among many, use an [Index].
func (c Cover[A, T]) Page(ctx context.Context, on Caller, args A, p Paging) (Page[Item[T]], error) {
	body, err := c.Body(args)
	if err != nil {
		return Page[Item[T]]{}, err
	}
	run := func(body []byte, emit func(paging.Item) error) error {
		result, err := on.Cover(ctx, c.Service, body, ringcore.CoverOptions{R: c.Quorum}, func(it ringcore.CoverItem) error {
			return emit(paging.Item{Key: string(it.Item.Key), Value: it.Item.Value, Partition: it.Partition})
		})
		return complete(c.Name, result, err)
	}
	found, next, err := paging.Read(paging.Query{Body: body, Windows: true, Run: run}, p.After, p.Limit)
	if err != nil {
		return Page[Item[T]]{}, err
	}
	page := Page[Item[T]]{Items: make([]Item[T], len(found)), Next: next}
	for i, it := range found {
		v, err := reply[T](c.Codec, c.Name, it.Value, nil, wire.Internal)
		if err != nil {
			return Page[Item[T]]{}, err
		}
		page.Items[i] = Item[T]{Key: it.Key, Value: v, Partition: it.Partition}
	}
	return page, nil
}

// coverWindow answers a part of a coverage query.
func (f *Method) coverWindow(tx *ringcore.Tx, w header.Window, args []byte, emit func(ringcore.Item) error) error {
	if after := []byte(keyAfter(string(tx.After()))); bytes.Compare(after, w.From) > 0 {
		w.From = after // the host would drop a stop among the items that the caller has
	}
	memoOf(tx).from = w.From
	return paging.Serve(w, func(emit func(ringcore.Item) error) error { return f.cover(tx, args, emit) }, emit)
}

// coverStart returns the key below which a coverage query need not look.
func coverStart(tx *ringcore.Tx) []byte {
	if memo, ok := tx.Memo().Value.(*callMemo); ok && memo.from != nil {
		return memo.from
	}
	return tx.After()
}

package typed

import (
	"bytes"
	"context"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/paging"
)

// Paging says which page of a list is wanted. The zero value is the first.
type Paging struct {
	After string `json:"after,omitempty"` // the Next of the page before
	Limit int    `json:"limit,omitempty"` // of items, up to 1,000; 100 if zero
}

// Page is a part of a list. It ends early at about 1 MiB, so only an empty Next says that it is the last.
type Page[T any] struct {
	Items []T    `json:"items"`
	Next  string `json:"next,omitempty"` // valid at any node, and for ever
}

// Page returns some of the items, in the order of their keys. It is all of that page or an error, as with All. A record
// that is an item all the time is on exactly one page.
//
// It asks every partition, and each reads until it has found its share. To find a few keys among many, use an [Index].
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

// coverWindow answers a part of the coverage query that req names.
func (m Methods) coverWindow(tx *ringcore.Tx, w paging.Window, req []byte, emit func(ringcore.Item) error) error {
	f, args, err := m.find(cover, req)
	if err != nil {
		return err
	}
	if after := []byte(keyAfter(string(tx.After()))); bytes.Compare(after, w.From) > 0 {
		w.From = after // the host would drop a stop among the items that the caller has
	}
	memoOf(tx).from = w.From
	return w.Serve(func(emit func(ringcore.Item) error) error { return f.cover(tx, args, emit) }, emit)
}

// coverStart returns the key below which a coverage query need not look.
func coverStart(tx *ringcore.Tx) []byte {
	if memo, ok := tx.Memo().Value.(*callMemo); ok && memo.from != nil {
		return memo.from
	}
	return tx.After()
}

package typed

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"iter"
	"unicode/utf8"

	"github.com/ringcore/ringcore"
	"github.com/ringcore/ringcore/internal/services/index"
	"github.com/ringcore/ringcore/internal/services/paging"
)

// Index declares a secondary index, which finds the keys of a [Service] by terms computed from their state of type
// S:
//
//	var byOwner = typed.Index[Account]{Service: "bank", Name: "by-owner"}
//
//	byOwner.By(func(a Account) []typed.Term { return []typed.Term{{Text: a.Owner}} })
//
//	page, err := byOwner.Page(ctx, node, "ann", typed.Paging{})
//
// When a command changes or deletes its key's state, the index is updated asynchronously, by messages. So the index may
// briefly be out of date, but never loses an update. All entries of one term, such as all accounts of "ann", are stored
// in one partition. To read an index over HTTP, call it like a query, with the term in place of the key.
type Index[S any] struct {
	Service    string
	Name       string // unique among the service's queries; keep it stable across releases
	Bucket     string // must be the bucket of the service's commands
	Descending bool   // pages begin with the highest Order
	// Version must be raised whenever the function that computes the terms changes. The index is then rebuilt.
	Version uint
}

// Term is a value under which an [Index] lists a key, such as the owner of an account.
type Term struct {
	Text  string // the value to search by, up to 1 KiB; a term with an empty Text is ignored
	Order string // the sort key, compared as a string; ties are sorted by key. Up to 4,000 bytes together with the key
}

// Match is one result of a lookup in an [Index]: a key that has the term, and the Term.Order by which that key is
// sorted.
type Match struct{ Key, Order string }

// ErrIndexIncomplete is returned by reads of an [Index] that may lack keys: until all nodes declare the index, and
// while it is being filled in the background.
var ErrIndexIncomplete = NewError("index_incomplete", 503)

// match is a Match as JSON.
type match struct {
	Key      string `json:"key"`
	Order    string `json:"order,omitempty"`
	Encoding string `json:"encoding,omitempty"` // base64, for both, if either is not UTF-8
}

func (x Index[S]) query() Query[Paging, Page[match]] {
	return Query[Paging, Page[match]]{Service: x.Service, Name: x.Name, Options: Options{Bucket: index.Bucket}}
}

// By sets the function that computes the terms under which a key is listed, from the key's state. It may return up to
// 100 terms. The function must depend only on the state, and may be called concurrently. If it panics or exceeds a
// limit, the command that changed the state fails.
func (x Index[S]) By(terms func(state S) []Term) Method {
	id := index.ID{Service: x.Service, Name: x.Name, Version: x.Version}
	complete := id.Complete()
	m := x.query().By(func(tx *ringcore.Tx, p Paging) (Page[match], error) {
		if tx.Capability(complete) == 0 {
			tx.Now() // has a followed query run again every second: no write marks the end of the filling
			return Page[match]{}, fmt.Errorf("%w: %s is filled once all members of a primary cluster declare it: try again later; "+
				"if this lasts, see ringcore cluster status", ErrIndexIncomplete, x.Name)
		}
		return x.read(tx, p)
	})
	m.index = &indexer{ID: id, bucket: x.Bucket, damaged: id.Damaged(), complete: complete, terms: func(stored []byte) ([]Term, error) {
		state, err := Records[S]{}.Parse(stored)
		if err != nil {
			return nil, err
		}
		return terms(state), nil
	}}
	m.index.state = storingOf[S](nil)
	return m
}

// read returns a page of the term that is the key of tx. Its cursor is its last entry, so that a followed page does not
// change with those behind it.
func (x Index[S]) read(tx *ringcore.Tx, p Paging) (Page[match], error) {
	page := Page[match]{Items: []match{}}
	last, limit, err := paging.Parse(p.After, p.Limit)
	if err != nil {
		return page, err
	}
	term := tx.Map(index.Entries(x.Name, x.Version))
	entries := term.Ascend([]byte(keyAfter(last)), nil)
	if x.Descending {
		entries = term.Descend(nil, []byte(last))
	}
	size := 0
	for entry, value := range entries {
		if index.ParseEntry(value).Count <= 0 {
			continue
		}
		if len(page.Items) == limit || size >= paging.MaxBytes {
			page.Next = paging.Cursor(last)
			break
		}
		page.Items = append(page.Items, matchOf(entry))
		last = string(entry)
		size += len(entry)
	}
	return page, tx.Err()
}

func matchOf(entry []byte) match {
	order, key := index.SplitEntryKey(entry)
	if utf8.Valid(entry) {
		return match{Key: key, Order: order}
	}
	text := base64.StdEncoding.EncodeToString
	return match{Key: text([]byte(key)), Order: text([]byte(order)), Encoding: "base64"}
}

func (m match) decode() (Match, error) {
	if m.Encoding == "" {
		return Match{Key: m.Key, Order: m.Order}, nil
	}
	key, badKey := base64.StdEncoding.DecodeString(m.Key)
	order, badOrder := base64.StdEncoding.DecodeString(m.Order)
	return Match{Key: string(key), Order: string(order)}, errors.Join(badKey, badOrder)
}

func decodeMatches(sent Page[match], err error) (Page[Match], error) {
	if err != nil {
		return Page[Match]{}, err
	}
	page := Page[Match]{Items: make([]Match, len(sent.Items)), Next: sent.Next}
	for i, m := range sent.Items {
		page.Items[i], err = m.decode()
		if err != nil {
			return Page[Match]{}, err
		}
	}
	return page, nil
}

// Page returns one page of the keys that are listed under term, sorted by Term.Order. It queries one partition, however
// many keys there are.
func (x Index[S]) Page(ctx context.Context, on Caller, term string, p Paging) (Page[Match], error) {
	return decodeMatches(x.query().Do(ctx, on, term, p))
}

// Follow subscribes to one page of the keys that are listed under term. It yields the page, and yields it again
// whenever it changes, as [Query.Follow] does. While the index is still being built, Follow yields
// [ErrIndexIncomplete], and the subscription continues.
func (x Index[S]) Follow(ctx context.Context, on Caller, term string, p Paging) iter.Seq2[Page[Match], error] {
	return func(yield func(Page[Match], error) bool) {
		for page, err := range x.query().Follow(ctx, on, term, p) {
			if !yield(decodeMatches(page, err)) {
				return
			}
		}
	}
}

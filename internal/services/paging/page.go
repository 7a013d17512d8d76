package paging

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/header"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	defaultLimit = 100
	maxLimit     = 1000
	// MaxBytes ends a page early, with the item that reaches it.
	MaxBytes = 1 << 20

	cursorVersion = "k."
)

// Cursor returns a key as text that needs no escape in a URL.
func Cursor(key string) string {
	return cursorVersion + base64.RawURLEncoding.EncodeToString([]byte(key))
}

// Parse checks what a caller asks for. It returns the key of the cursor, which may be empty, and the limit in force.
func Parse(cursor string, limit int) (key string, _ int, _ error) {
	if limit < 0 || limit > maxLimit {
		return "", 0, wire.Errorf(wire.BadRequest, "the limit is %d, and a page has 1 to %d items: read more of them page by page", limit, maxLimit)
	}
	text, ours := strings.CutPrefix(cursor, cursorVersion)
	decoded, err := base64.RawURLEncoding.DecodeString(text)
	if cursor != "" && (!ours || err != nil) {
		return "", 0, wire.Errorf(wire.BadRequest, "%.100q is no cursor: pass the next of the page before, or nothing for the first page", cursor)
	}
	return string(decoded), cmp.Or(limit, defaultLimit), nil
}

// Item is an item of a page.
type Item struct {
	Key       string
	Value     []byte
	Partition ring.Partition
}

// Query is a coverage query.
type Query struct {
	Body    []byte
	Windows bool // its vnodes may understand a header.Window
	// Run fails unless it has read all partitions. A value is valid only during the call of emit.
	Run func(body []byte, emit func(Item) error) error
}

// Read returns the page at a cursor, and the cursor of the next. That is empty after the last page, and no other page is
// without items.
func Read(q Query, cursor string, limit int) (_ []Item, next string, _ error) {
	from, limit, err := Parse(cursor, limit)
	if err != nil {
		return nil, "", err
	}
	p := page{from: from, limit: limit}
	// Keys are spread evenly, so each partition has a small share of the page. If that was too small, it doubles
	// at least, and is enough if the other items are in the same partitions as the first.
	for share := limit/16 + 4; ; share = min(max(2*share, p.share()), maxLimit) {
		if err := p.extend(&q, share); err != nil {
			return nil, "", err
		}
		if p.end == "" {
			return p.items, "", nil
		}
		if _, full := p.last(); full {
			return p.items, Cursor(p.end), nil
		}
		p.from = p.end
		p.end = ""
	}
}

// page collects the lowest items.
type page struct {
	limit     int
	from, end string // the range that is being read; end is empty while nothing was left out
	items     []Item
	added     int // bytes, since the last trim
}

// share is twice the page's items for each partition that has had some, but no more than the page needs.
func (p *page) share() int {
	seen := make(map[ring.Partition]bool)
	for _, it := range p.items {
		seen[it.Partition] = true
	}
	return min(2*p.limit/max(len(seen), 1), p.limit)
}

// extend reads up to share items of each partition.
func (p *page) extend(q *Query, share int) error {
	defer p.trim()
	if q.Windows {
		h := header.Header{Marks: header.Paged, Window: header.Window{From: []byte(p.from), Items: uint32(share)}}
		err := q.Run(h.Wrap(q.Body), p.add)
		if !errors.Is(err, &wire.Error{Code: wire.NotSupported}) {
			return err
		}
		q.Windows = false // a node of an older version: all items must travel
		p.items = slices.DeleteFunc(p.items, func(it Item) bool { return it.Key >= p.from })
		p.end = ""
	}
	return q.Run(q.Body, p.add)
}

func (p *page) add(it Item) error {
	if it.Key < p.from || p.beyond(it) {
		return nil
	}
	if IsStop(it.Value) {
		p.end = it.Key
		return nil
	}
	it.Value = bytes.Clone(it.Value)
	p.items = append(p.items, it)
	p.added += len(it.Key) + len(it.Value)
	if len(p.items) > 2*p.limit || p.added > MaxBytes {
		p.trim()
	}
	return nil
}

func (p *page) beyond(it Item) bool { return p.end != "" && it.Key >= p.end }

// trim sorts the items, and drops those that do not fit. Items of the same key stay together, since no cursor lies
// between them.
func (p *page) trim() {
	p.added = 0
	p.items = slices.DeleteFunc(p.items, p.beyond)
	slices.SortFunc(p.items, func(a, b Item) int { return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Partition, b.Partition)) })
	last, full := p.last()
	if full && p.items[len(p.items)-1].Key > last {
		p.end = last + "\x00"
		p.items = slices.DeleteFunc(p.items, p.beyond)
	}
}

// last returns the key of the item that fills the page. The items must be sorted.
func (p *page) last() (key string, full bool) {
	size := 0
	for i, it := range p.items {
		size += len(it.Key) + len(it.Value)
		if i+1 == p.limit || size >= MaxBytes {
			return it.Key, true
		}
	}
	return "", false
}

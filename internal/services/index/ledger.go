package index

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Listing is one entry of a key in an index.
type Listing struct {
	Version     uint
	Term, Order string
}

func (l Listing) compare(other Listing) int {
	return cmp.Or(cmp.Compare(l.Version, other.Version), cmp.Compare(l.Term, other.Term), cmp.Compare(l.Order, other.Order))
}

// Ledger is all entries of a key in one index: sorted, and each once.
type Ledger []Listing

// NewLedger sorts listings in place.
func NewLedger(listings []Listing) Ledger {
	slices.SortFunc(listings, Listing.compare)
	return slices.Compact(listings)
}

// Encode returns, for each listing:
//
//	uvarint version | uvarint len, term | uvarint len, order
func (l Ledger) Encode() (b []byte) {
	for _, listing := range l {
		b = binary.AppendUvarint(b, uint64(listing.Version))
		b = wire.AppendString(b, listing.Term)
		b = wire.AppendString(b, listing.Order)
	}
	return b
}

var errDamaged = wire.Errorf(wire.Corrupt, "a key's list of its index entries does not parse")

// ParseLedger is the inverse of Encode.
func ParseLedger(b []byte) (l Ledger, _ error) {
	for len(b) > 0 {
		version, n := binary.Uvarint(b)
		if n <= 0 {
			return nil, errDamaged
		}
		term, rest, hasTerm := wire.CutBytes(b[n:])
		order, rest, hasOrder := wire.CutBytes(rest)
		if !hasTerm || !hasOrder {
			return nil, errDamaged
		}
		l = append(l, Listing{uint(version), string(term), string(order)})
		b = rest
	}
	return l, nil
}

// Post is the message by which a key changes its entries under one term.
type Post struct {
	Term    string   `json:"-"` // the key that it is sent to
	Index   string   `json:"index"`
	Version uint     `json:"version,omitzero"`
	Add     [][]byte `json:"add,omitempty"` // see EntryKey
	Remove  [][]byte `json:"remove,omitempty"`
	Repair  int      `json:"repair,omitzero"` // the one during which it was sent
}

// Posts returns the messages that take a key's entries from one ledger to another. A term gets one at most, so a key
// whose order changes is never missing from it.
func Posts(name, key string, from, to Ledger) (posts []Post) {
	for _, l := range NewLedger(slices.Concat(from, to)) {
		wanted := slices.Contains(to, l)
		if wanted == slices.Contains(from, l) {
			continue
		}
		if n := len(posts); n == 0 || posts[n-1].Term != l.Term || posts[n-1].Version != l.Version {
			posts = append(posts, Post{Term: l.Term, Index: name, Version: l.Version})
		}
		post := &posts[len(posts)-1]
		if wanted {
			post.Add = append(post.Add, EntryKey(l.Order, key))
		} else {
			post.Remove = append(post.Remove, EntryKey(l.Order, key))
		}
	}
	return posts
}

// EntryKey is a key of a term's map. Such keys sort by order, and then by key.
//
//	order, with 0 1 for each 0 | 0 0 | rest: key
func EntryKey(order, key string) []byte {
	return []byte(strings.ReplaceAll(order, "\x00", "\x00\x01") + "\x00\x00" + key)
}

// SplitEntryKey is the inverse of EntryKey.
func SplitEntryKey(entry []byte) (order, key string) {
	order, key, _ = strings.Cut(string(entry), "\x00\x00")
	return strings.ReplaceAll(order, "\x00\x01", "\x00"), key
}

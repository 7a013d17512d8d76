// Package keyview is the query that shows an operator what a key stores: its state, and the first entries of its maps.
//
// The host answers it for any exact service, as one read of the key, and runs none of the service's code. So it works
// when the service cannot decode the state. The reply is a [StoredKey] as JSON. The package does no I/O.
package keyview

import (
	"bytes"
	"encoding/base64"
	"unicode/utf8"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Capability says that all members answer the query. An older one would pass it to the service.
const Capability = "key-view"

// marker begins the query with the prefix that is reserved for the toolkit.
const marker = "\xff\xff\xff\xffringcore" + "key-view"

// The limits of one reply.
const (
	MaxState   = 64 << 10  // bytes that are shown of the state
	MaxValue   = 4 << 10   // and of an entry's value
	MaxBytes   = 256 << 10 // of all entries; the last one may go beyond it
	MaxEntries = 20        // of each map
	MaxMaps    = 32
)

// Position is where in a key's maps a reply begins. The zero value is the start.
type Position struct {
	Map   string
	Entry []byte
}

func (p Position) append(b []byte) []byte { return append(wire.AppendString(b, p.Map), p.Entry...) }

func parsePosition(b []byte) (Position, bool) {
	name, entry, ok := wire.CutBytes(b)
	return Position{Map: string(name), Entry: entry}, ok
}

// Query returns the body of the query:
//
//	marker | uvarint len, map | rest: entry
func (p Position) Query() []byte { return p.append([]byte(marker)) }

// ParseQuery undoes Query; false for any other body.
func ParseQuery(body []byte) (Position, bool) {
	rest, marked := bytes.CutPrefix(body, []byte(marker))
	if !marked {
		return Position{}, false
	}
	return parsePosition(rest)
}

// Cursor returns p as text for a URL.
func (p Position) Cursor() string { return base64.RawURLEncoding.EncodeToString(p.append(nil)) }

// ParseCursor undoes Cursor. The empty cursor is the start.
func ParseCursor(cursor string) (Position, error) {
	if cursor == "" {
		return Position{}, nil
	}
	b, err := base64.RawURLEncoding.DecodeString(cursor)
	p, ok := parsePosition(b)
	if err != nil || !ok {
		return Position{}, wire.Errorf(wire.BadRequest, "%.100q is no cursor: pass a next of an earlier answer", cursor)
	}
	return p, nil
}

// StoredKey is what a key of a service stores.
type StoredKey struct {
	State *StoredBytes `json:"state,omitempty"` // the record under the key itself, if there is one; its first 64 KiB
	Maps  []StoredMap  `json:"maps"`            // up to 32 that have entries, short names first
	Next  string       `json:"next,omitempty"`  // if there may be more maps: their cursor
}

// StoredMap is a part of one of a key's maps.
type StoredMap struct {
	Name    StoredBytes   `json:"name"`
	Entries []StoredEntry `json:"entries"`        // up to 20, in order
	Next    string        `json:"next,omitempty"` // if it has more: their cursor
}

// StoredEntry is an entry of a map.
type StoredEntry struct {
	Key   StoredBytes `json:"key"`
	Value StoredBytes `json:"value"` // its first 4 KiB
}

// StoredBytes are bytes as they are stored, or the first of them.
type StoredBytes struct {
	Data     string `json:"data"`
	Encoding string `json:"encoding,omitempty"` // base64 if they are not UTF-8
	Size     int    `json:"size"`               // of the whole, in bytes
}

// Whole shows all of b.
func Whole(b []byte) StoredBytes { return Head(b, len(b)) }

// Head shows at most limit bytes of b. Text ends with a whole character.
func Head(b []byte, limit int) StoredBytes {
	end := min(len(b), limit)
	for end < len(b) && end > max(0, limit-utf8.UTFMax) && !utf8.RuneStart(b[end]) {
		end--
	}
	if utf8.Valid(b[:end]) {
		return StoredBytes{Data: string(b[:end]), Size: len(b)}
	}
	return StoredBytes{Data: base64.StdEncoding.EncodeToString(b[:end]), Encoding: "base64", Size: len(b)}
}

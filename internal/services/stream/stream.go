// Package stream has the arguments and the reply of the query behind a typed.Stream. The query takes a [Position], and
// returns the next entries as a JSON list. A subscriber follows it until the list is not empty, and then follows it
// from the last entry. The package does no I/O.
package stream

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Position says where a subscriber is. A query that takes one is a stream.
type Position struct {
	After string `json:"after"`          // the ID of the last entry that it has; empty at the start
	Seen  string `json:"seen,omitempty"` // from the last reply, or Unseen; if empty, the position is not checked
}

// Entry is one item of a reply.
type Entry[V any] struct {
	ID    string `json:"id"`
	Value V      `json:"value"`
}

// Item is an Entry as it is sent. If the position is checked, the last one has the next Seen. A reply that has only
// that to tell is one Item without a value, under the ID of the position.
type Item struct {
	ID    string          `json:"id"`
	Value json.RawMessage `json:"value,omitempty"`
	Seen  string          `json:"seen,omitempty"`
}

// ID returns an entry's key as text that survives JSON, an event stream and an HTTP header. All bytes but visible
// ASCII are percent-encoded, and so is the percent sign.
func ID(key string) string {
	id := make([]byte, 0, len(key))
	for _, b := range []byte(key) {
		if b <= ' ' || b > '~' || b == '%' {
			id = fmt.Appendf(id, "%%%02X", b)
		} else {
			id = append(id, b)
		}
	}
	return string(id)
}

// Key is the inverse of ID.
func Key(id string) (string, error) {
	key, err := url.PathUnescape(id)
	if err != nil {
		return "", wire.Errorf(wire.BadRequest, "the position %.100q is not the id of an entry: pass one as you got it, or none to start at the first", id)
	}
	return key, nil
}

const idField = "\nid: "

// Events returns a reply as server-sent events, one for each entry.
func Events(reply []byte) ([]byte, error) {
	var entries []Item
	if err := json.Unmarshal(reply, &entries); err != nil {
		return nil, err
	}
	var events bytes.Buffer
	for _, e := range entries {
		if e.Value == nil {
			continue
		}
		events.WriteString("data: ")
		if err := json.Compact(&events, e.Value); err != nil {
			return nil, err
		}
		events.WriteString(idField + e.ID + "\n\n")
	}
	return events.Bytes(), nil
}

// LastID returns the ID of the last of some Events; false if there are none.
func LastID(events []byte) (string, bool) {
	at := bytes.LastIndex(events, []byte(idField))
	if at < 0 {
		return "", false
	}
	return string(bytes.TrimSpace(events[at+len(idField):])), true
}

// seenSeparator cannot occur in an ID, which has no spaces. An older release takes a whole EventID for a key, and the zero
// byte puts that directly after the entry's.
const seenSeparator = "%00 "

// EventID returns p as a value for Last-Event-ID.
func (p Position) EventID() string { return p.After + seenSeparator + p.Seen }

// ParseEventID reads an EventID, or the ID of an entry.
func ParseEventID(id string) (p Position) {
	p.After, p.Seen, _ = strings.Cut(id, seenSeparator)
	return p
}

// Args returns the arguments that ask for the entries after p.
func (p Position) Args() []byte {
	args, _ := json.Marshal(p) // strings always encode
	return args
}

// ParseArgs reports false for arguments that are no Position.
func ParseArgs(args []byte) (p Position, ok bool) {
	d := json.NewDecoder(bytes.NewReader(args))
	d.DisallowUnknownFields()
	err := d.Decode(&p)
	valid := err == nil && json.Valid(args)
	return p, valid || len(args) == 0
}

package index

import (
	"encoding/binary"
	"encoding/json"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// RepostMethod names the coverage query that lists the keys with a ledger, and the command that posts all of one again.
func (id ID) RepostMethod() string { return "\x00repost " + id.Name }

// SweepMethod names the coverage query that lists the entries which no post has confirmed during a repair, and the
// command that deletes one.
func (id ID) SweepMethod() string { return "\x00sweep " + id.Name }

// Repair is the arguments of those methods.
type Repair struct {
	Number int    `json:"number"`
	Entry  []byte `json:"entry,omitempty"` // to delete
}

// Body returns a call of one of them.
func (r Repair) Body(method string) []byte {
	args, _ := json.Marshal(r) // these fields always encode
	return append(wire.AppendString(nil, method), args...)
}

// Entry is a value of a term's map.
//
//	varint count | varint repair, unless that is 0
type Entry struct {
	Count  int64 // how often it was added, less how often it was removed
	Repair int   // the one that has confirmed it
}

// ParseEntry returns the zero Entry for an empty value.
func ParseEntry(value []byte) Entry {
	count, size := binary.Varint(value)
	repair, _ := binary.Varint(value[max(size, 0):])
	return Entry{count, int(repair)}
}

// Encode is the inverse of ParseEntry.
func (e Entry) Encode() []byte {
	value := binary.AppendVarint(nil, e.Count)
	if e.Repair == 0 {
		return value
	}
	return binary.AppendVarint(value, int64(e.Repair))
}

// Changed returns e after a post has added or removed it. During a repair its count may be wrong, so the post alone decides.
func (e Entry) Changed(by int64, repair int) Entry {
	if repair != 0 {
		return Entry{max(by, 0), repair}
	}
	return Entry{e.Count + by, e.Repair}
}

// NeedsOrder reports whether a command is a post that was sent during a repair. Its retry may undo a later one.
func NeedsOrder(cmd []byte) bool {
	method, args, _ := wire.CutBytes(cmd)
	var post Post
	return string(method) == PostMethod && json.Unmarshal(args, &post) == nil && post.Repair != 0
}

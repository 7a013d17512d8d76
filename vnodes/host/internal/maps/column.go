package maps

import (
	"bytes"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// Column is the same entry of the same map under all keys of the bucket with the empty name. It reads bare records, so the
// entry must not expire, and its map must be too small for a purge.
type Column struct {
	prefix, suffix []byte // of a record's key, around the key of its owner
}

// NewColumn returns the column of a map's entry.
func NewColumn(name, entry string) Column {
	return Column{prefix: bucketPrefix(""), suffix: append(wire.AppendString(nil, name), atFirst+entry...)}
}

// Start is a key before all records of the column.
func (c Column) Start() []byte { return c.prefix }

// Spans reports whether key lies among the records of the column's bucket.
func (c Column) Spans(key []byte) bool { return bytes.HasPrefix(key, c.prefix) }

// Key returns the key of an owner's record.
func (c Column) Key(owner []byte) []byte {
	return append(hidden.Owner{Key: owner}.KeyPrefix(hidden.TagMap, len(c.suffix)), c.suffix...)
}

// Owner returns the key to which a record belongs; false unless the record is of the column.
func (c Column) Owner(key []byte) (_ []byte, ok bool) {
	if !bytes.HasSuffix(key, c.suffix) || !c.Spans(key) {
		return nil, false
	}
	owner, rest, ok := wire.CutBytes(key[len(c.prefix):])
	return owner, ok && len(rest) == len(c.suffix)
}

// After returns where a scan goes on after a key that the column spans. That skips the owner's other maps.
func (c Column) After(key []byte) []byte {
	owner, rest, ok := wire.CutBytes(key[len(c.prefix):])
	prefix := hidden.Owner{Key: owner}.KeyPrefix(hidden.TagMap, len(c.suffix))
	switch {
	case !ok:
		return []byte(after(string(key)))
	case bytes.Compare(rest, c.suffix) < 0:
		return append(prefix, c.suffix...)
	}
	return behind(prefix)
}

// Value returns the value in a record of the column; nil if that does not parse.
func (Column) Value(r *vnodes.Record) []byte {
	e, err := parseEntry("", r)
	if err != nil {
		return nil
	}
	return e.value
}

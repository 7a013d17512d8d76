package codec

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Hash is a value with named fields, in the order in which they were added. A stored Hash has at
// least one.
//
//	n × (uvarint len, name | uvarint len, value)
type Hash []Field

// Field is a member of a Hash.
type Field struct{ Name, Value []byte }

// MaxHash bounds the Sizes of a hash's fields together. It leaves room for the hash as JSON, which
// must fit a PUT.
const MaxHash = MaxValue / 2

// Size is the length of f, with an allowance for its framing.
func (f Field) Size() int { return 16 + len(f.Name) + len(f.Value) }

// ErrLargeHash refuses a hash beyond MaxHash.
var ErrLargeHash error = wire.Errorf(wire.TooLarge, "the hash would have more than %d MiB: spread it over several keys", MaxHash>>20)

// AppendHash appends the encoding of h to dst.
func AppendHash(dst []byte, h Hash) []byte {
	for _, f := range h {
		dst = wire.AppendBytes(wire.AppendBytes(dst, f.Name), f.Value)
	}
	return dst
}

// ParseHash reads a Hash that fills b.
func ParseHash(b []byte) (Hash, error) {
	n := 0
	if err := ScanHash(b, func(_, _ []byte) bool { n++; return true }); err != nil || n == 0 {
		return nil, err
	}
	h := make(Hash, 0, n)
	err := ScanHash(b, func(name, value []byte) bool { h = append(h, Field{name, value}); return true })
	return h, err
}

// ScanHash calls fn with the fields of the Hash that fills b, until it returns false.
func ScanHash(b []byte, fn func(name, value []byte) bool) error {
	for at := 0; at < len(b); {
		name, nameEnd := span(b, at)
		value, end := span(b, nameEnd)
		if end > len(b) {
			return wire.Errorf(wire.Corrupt, "a hash of %d bytes does not parse", len(b))
		}
		at = end
		if !fn(b[name:nameEnd:nameEnd], b[value:end:end]) {
			break
		}
	}
	return nil
}

// span is wire.CutBytes with offsets, which scans a large hash a quarter faster. The bytes end beyond b if it is
// malformed.
func span(b []byte, at int) (from, to int) {
	if at < len(b) && b[at] < 0x80 {
		return at + 1, at + 1 + int(b[at])
	}
	length, n := binary.Uvarint(b[min(at, len(b)):])
	if n <= 0 || length > uint64(len(b)) {
		return 0, len(b) + 1
	}
	return at + n, at + n + int(length)
}

// Check reports a Hash that cannot be stored.
func (h Hash) Check() error {
	if len(h) == 0 {
		return errors.New("a hash needs at least one field")
	}
	seen := map[string]bool{}
	size := 0
	for _, f := range h {
		size += f.Size()
		if size > MaxHash {
			return ErrLargeHash
		}
		if seen[string(f.Name)] {
			return fmt.Errorf("the hash has the field %q twice", shorten(f.Name))
		}
		seen[string(f.Name)] = true
	}
	return nil
}

// The types of values.
const (
	TypeString = "string"
	TypeHash   = "hash"
)

// Type returns the type of the value.
func (e *Envelope) Type() string {
	if e.Hash {
		return TypeHash
	}
	return TypeString
}

// Fields returns the fields of a hash by name, and nil for any other value.
func (e *Envelope) Fields() map[string][]byte {
	if !e.Hash {
		return nil
	}
	h, _ := ParseHash(e.Value) // it was checked when it was written
	m := make(map[string][]byte, len(h))
	for _, f := range h {
		m[string(f.Name)] = f.Value
	}
	return m
}

// Display returns the value for readers that expect bytes: a hash as JSON, any other unchanged.
func (e *Envelope) Display() []byte {
	if !e.Hash || len(e.Value) == 0 {
		return e.Value
	}
	h, _ := ParseHash(e.Value) // it was checked when it was written
	b, _ := h.MarshalJSON()
	return b
}

// MarshalJSON writes an object of Texts or, if a name is not UTF-8, a list of [name, value] pairs.
// It never fails.
func (h Hash) MarshalJSON() ([]byte, error) {
	pairs := slices.ContainsFunc(h, func(f Field) bool { return !utf8.Valid(f.Name) })
	members := make([][]byte, len(h))
	for i, f := range h {
		value, _ := Text(f.Value).MarshalJSON()
		if pairs {
			name, _ := Text(f.Name).MarshalJSON()
			members[i] = fmt.Appendf(nil, "[%s,%s]", name, value)
		} else {
			name, _ := json.Marshal(string(f.Name))
			members[i] = fmt.Appendf(nil, "%s:%s", name, value)
		}
	}
	list := bytes.Join(members, []byte(","))
	if pairs {
		return fmt.Appendf(nil, "[%s]", list), nil
	}
	return fmt.Appendf(nil, "{%s}", list), nil
}

var errHashJSON = errors.New(`a hash is written as {"field":"value"}, or as [["field","value"]]`)

// UnmarshalJSON reads both forms that MarshalJSON writes.
func (h *Hash) UnmarshalJSON(b []byte) error {
	d := json.NewDecoder(bytes.NewReader(b))
	next := jsonMember
	switch open, _ := d.Token(); open {
	case nil:
		return nil
	case json.Delim('{'):
	case json.Delim('['):
		next = jsonPair
	default:
		return errHashJSON
	}
	size := 0
	for *h = nil; d.More(); {
		f, err := next(d)
		if err != nil {
			return err
		}
		size += f.Size()
		if size > MaxHash {
			return ErrLargeHash // before the rest takes memory
		}
		*h = append(*h, f)
	}
	return h.Check()
}

func jsonMember(d *json.Decoder) (f Field, err error) {
	name, err := d.Token()
	if err == nil {
		f.Name = fmt.Append(nil, name)
		err = d.Decode((*Text)(&f.Value))
	}
	return f, err
}

func jsonPair(d *json.Decoder) (Field, error) {
	var pair []Text
	if err := d.Decode(&pair); err != nil || len(pair) != 2 {
		return Field{}, errHashJSON
	}
	return Field{pair[0], pair[1]}, nil
}

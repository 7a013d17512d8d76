// Package gobtypes reads the definitions of types with which a gob begins. A gob's decoder skips the fields that its Go
// type lacks; comparing definitions shows which those were. The package is pure.
package gobtypes

import "strings"

// Is reports whether data begins like a gob of a struct, a list or a map.
func Is(data []byte) bool {
	r := reader{rest: data}
	message := reader{rest: r.bytes()}
	return message.int() < 0 && message.definition() != nil
}

// Dropped names the fields that the type of the gob before has and that of after lacks, as in Owner.Name or
// Lines[].Color. It returns nil unless both are gobs.
func Dropped(before, after []byte) []string {
	c := comparison{before: parse(before), after: parse(after), seen: make(map[int64]bool)}
	c.compare(c.before.root, c.after.root, "")
	return c.dropped
}

// ValueSize is the length of a gob without its definitions. Fields that are zero take no room in it.
func ValueSize(data []byte) int { return parse(data).size }

type comparison struct {
	before, after stream
	seen          map[int64]bool // types of before, which may be recursive
	dropped       []string
}

func (c *comparison) compare(beforeID, afterID int64, path string) {
	before, after := c.before.types[beforeID], c.after.types[afterID]
	if before == nil || after == nil || c.seen[beforeID] {
		return
	}
	c.seen[beforeID] = true
	c.compare(before.element, after.element, path+"[]")
next:
	for _, f := range before.fields {
		inner := strings.TrimPrefix(path+"."+f.name, ".")
		for _, same := range after.fields {
			if same.name == f.name {
				c.compare(f.id, same.id, inner)
				continue next
			}
		}
		c.dropped = append(c.dropped, inner)
	}
}

// stream is the types of a gob.
type stream struct {
	types map[int64]*definition
	root  int64 // of its value
	size  int   // of its value
}

type definition struct {
	fields  []field // of a struct
	element int64   // of a list or a map
}

type field struct {
	name string
	id   int64
}

// maxTypes bounds the definitions that are read, and with them the depth of a comparison.
const maxTypes = 1000

// parse reads messages up to the first value. Each has a length and a type's id, which is negated in a definition.
func parse(data []byte) stream {
	s := stream{types: make(map[int64]*definition)}
	for r := (reader{rest: data}); len(s.types) < maxTypes; {
		message := reader{rest: r.bytes()}
		id := message.int()
		if id >= 0 {
			s.root = id
			s.size = len(message.rest) + len(r.rest)
			break
		}
		s.types[-id] = message.definition()
	}
	return s
}

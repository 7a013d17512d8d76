package codec

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Dot identifies the write of a sibling: the replica (actor) that accepted it, and the time on
// that replica's clock. A replica never issues a time twice, so Dots are unique.
type Dot struct {
	Actor uint64
	Time  uint64
}

const dotSize = 16

// seen is a version vector: for each actor, the time up to which its writes are
// known. It is sorted by actor and holds each once.
type seen []Dot

// until is the time up to which writes of actor are known; 0 if none is.
func (v seen) until(actor uint64) uint64 {
	i, ok := slices.BinarySearchFunc(v, actor, func(d Dot, a uint64) int { return cmp.Compare(d.Actor, a) })
	if !ok {
		return 0
	}
	return v[i].Time
}

// covers reports whether the write d is known.
func (v seen) covers(d Dot) bool { return d.Time <= v.until(d.Actor) }

// join returns the pointwise maximum of v and w, without entries at or before the time after.
func (v seen) join(w seen, after uint64) seen {
	all := slices.DeleteFunc(slices.Concat(v, w), func(d Dot) bool { return d.Time <= after })
	if len(all) == 0 {
		return nil
	}
	slices.SortFunc(all, func(a, b Dot) int { return cmp.Or(cmp.Compare(a.Actor, b.Actor), cmp.Compare(b.Time, a.Time)) })
	return slices.CompactFunc(all, func(a, b Dot) bool { return a.Actor == b.Actor }) // keeps the latest of each
}

func (v seen) append(dst []byte) []byte {
	for _, d := range v {
		dst = binary.BigEndian.AppendUint64(dst, d.Actor)
		dst = binary.BigEndian.AppendUint64(dst, d.Time)
	}
	return dst
}

// parseSeen reads a version vector that fills b; false unless it is as append writes it.
func parseSeen(b []byte) (seen, bool) {
	if len(b)%dotSize != 0 {
		return nil, false
	}
	var v seen
	for ; len(b) > 0; b = b[dotSize:] {
		d := Dot{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
		if d.Time == 0 || len(v) > 0 && d.Actor <= v[len(v)-1].Actor {
			return nil, false
		}
		v = append(v, d)
	}
	return v, true
}

// MaxActors bounds how many copies of the records may have written a key before
// further siblings are refused, so that contexts fit into a header of HTTP.
const MaxActors = 256

// maxContext is the longest encoded Context that is read. It leaves room for actors that
// replicas added concurrently.
const maxContext = wire.StampSize + 2*MaxActors*dotSize

// Context is the causal context of a read: the writes that its values reflect. The zero Context
// has seen nothing. Contexts are comparable.
type Context struct {
	Base wire.Stamp // of the newest write that replaces all before it
	Dots string     // an encoded version vector of the siblings' writes
}

// IsZero reports whether c has seen nothing.
func (c Context) IsZero() bool { return c == Context{} }

// Append appends the encoding of c to dst; nothing for the zero Context.
//
//	stamp | n × (actor u64, time u64), by actor
func (c Context) Append(dst []byte) []byte {
	if c.IsZero() {
		return dst
	}
	return append(c.Base.Append(dst), c.Dots...)
}

// size is the length of the encoding.
func (c Context) size() int {
	if c.IsZero() {
		return 0
	}
	return wire.StampSize + len(c.Dots)
}

// ReadContext undoes Append.
func ReadContext(b []byte) (Context, error) {
	if len(b) == 0 {
		return Context{}, nil
	}
	d := decoder{rest: b}
	d.require(len(b) <= maxContext)
	c := Context{Base: d.stamp()}
	c.Dots = string(d.rest)
	if _, ok := parseSeen(d.rest); !ok || c.IsZero() {
		return Context{}, wire.Errorf(wire.BadRequest, "%d bytes are no causal context: hand back what a read brought, unchanged", len(b))
	}
	return c, nil
}

// String is c as text: in HTTP's X-Ringcore-Context, and on the command line. It is
// empty for the zero Context.
func (c Context) String() string { return base64.RawURLEncoding.EncodeToString(c.Append(nil)) }

// ParseContext undoes String.
func ParseContext(s string) (Context, error) {
	if len(s) > base64.RawURLEncoding.EncodedLen(maxContext) {
		return Context{}, wire.Errorf(wire.BadRequest, "a causal context of %d characters is too long: hand back what a read brought, unchanged", len(s))
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(s)
	if err != nil {
		return Context{}, wire.Errorf(wire.BadRequest, "%q is no causal context: hand back what a read brought, unchanged", s)
	}
	return ReadContext(b)
}

// object returns an Object with c's history and no values. Merging it removes what c covers.
func (c Context) object() Object {
	o := Object{Base: Base{Stamp: c.Base}}
	dots, _ := parseSeen([]byte(c.Dots))
	o.seen = dots.join(nil, c.Base.Time)
	return o
}

// Covers reports whether c has seen every write in o's history.
func (c Context) Covers(o *Object) bool {
	if o.Base.Stamp.Compare(c.Base) > 0 {
		return false
	}
	have, _ := parseSeen([]byte(c.Dots))
	for _, d := range o.seen {
		if d.Time > c.Base.Time && !have.covers(d) {
			return false
		}
	}
	return true
}

// Includes reports whether c has seen all that d has.
func (c Context) Includes(d Context) bool {
	if c == d {
		return true
	}
	o := d.object()
	return c.Covers(&o)
}

// Join returns the union of c and d.
func (c Context) Join(d Context) Context {
	a, b := c.object(), d.object()
	m := MergeObjects(&a, &b)
	return m.Context()
}

// Newest is the time of the newest write that c has seen.
func (c Context) Newest() uint64 {
	t := c.Base.Time
	dots, _ := parseSeen([]byte(c.Dots))
	for _, d := range dots {
		t = max(t, d.Time)
	}
	return t
}

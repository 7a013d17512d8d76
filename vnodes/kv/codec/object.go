package codec

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Object is the record of a key in a bucket with siblings: a dotted version vector set (Preguiça
// et al., 2010; Almeida et al., 2014). Because a bucket can change its mode, it also has a Base,
// the newest last-write-wins write. Base hides all siblings up to its time, so their dots need
// not be kept.
//
// Merging is idempotent, commutative and associative. That includes a plain last-write-wins
// record, which counts as an Object with only a Base.
type Object struct {
	Base     Base
	Siblings []Sibling // in the order of their times
	seen     seen      // version vector of all siblings' writes, including replaced ones
}

// Base is the newest write that replaced whatever was there; the zero Base if
// there was none.
type Base struct {
	Stamp wire.Stamp
	Live  bool // else it was a delete, or its value has been replaced
	Envelope
}

// Sibling is one of several concurrently written values.
type Sibling struct {
	Dot
	ID uint64 // of the write, the same in every retry of it
	Envelope
}

// Limits on a key's siblings, checked at each put. Concurrent puts at different replicas can
// exceed them after a merge, but the result fits into a frame for any number of replicas.
const (
	MaxSiblings      = 100
	MaxSiblingsBytes = 1 << 20
)

// Context is what a reader of o has seen.
func (o *Object) Context() Context {
	return Context{Base: o.Base.Stamp, Dots: string(o.seen.append(nil))}
}

// Empty reports whether o holds no value, expired or not.
func (o *Object) Empty() bool { return !o.Base.Live && len(o.Siblings) == 0 }

// plain reports whether o is nothing but its Base.
func (o *Object) plain() bool { return len(o.seen) == 0 && len(o.Siblings) == 0 }

// MergeObjects makes one Object of two versions. It shares their memory.
func MergeObjects(a, b *Object) Object {
	m := Object{Base: mergeBases(&a.Base, &b.Base)}
	hidden := m.Base.Stamp.Time
	m.seen = a.seen.join(b.seen, hidden)
	keep := func(from, other *Object) {
		for _, s := range from.Siblings {
			if s.Time > hidden && (!other.seen.covers(s.Dot) || other.holds(s.Dot)) && !m.holds(s.Dot) {
				m.Siblings = append(m.Siblings, s)
			}
		}
	}
	keep(a, b)
	keep(b, a)
	slices.SortFunc(m.Siblings, compareSiblings)
	return m
}

// mergeBases returns the newer of two. With equal stamps, the one marked as replaced wins.
func mergeBases(a, b *Base) Base {
	switch c := a.Stamp.Compare(b.Stamp); {
	case c < 0, c == 0 && !b.Live:
		return *b
	}
	return *a
}

func compareSiblings(a, b Sibling) int {
	return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Actor, b.Actor))
}

func (o *Object) holds(d Dot) bool {
	return slices.ContainsFunc(o.Siblings, func(s Sibling) bool { return s.Dot == d })
}

// Forget removes from o what c has seen.
func (o *Object) Forget(c Context) {
	if !c.IsZero() {
		covered := c.object()
		*o = MergeObjects(o, &covered)
	}
}

// Put adds s, a write accepted by this replica. s.Actor names the replica, and s.Time is later
// than everything that it has seen. s replaces a sibling with the same write id.
func (o *Object) Put(s Sibling) {
	o.Siblings = append(slices.DeleteFunc(slices.Clone(o.Siblings), func(x Sibling) bool { return x.ID == s.ID && s.ID != 0 }), s)
	o.seen = o.seen.join(seen{s.Dot}, o.Base.Stamp.Time)
}

// PutAgain adds the values of old as new siblings, written at a stamp that is later than all that o has seen. Each gets
// an actor of its own, made from the stamp.
func (o *Object) PutAgain(old *Object, at wire.Stamp) {
	values := old.Siblings
	if old.Base.Live {
		values = append([]Sibling{{ID: old.Base.Stamp.ID, Envelope: old.Base.Envelope}}, values...)
	}
	for i, s := range values {
		s.Dot = Dot{Actor: at.ID>>1 + uint64(i) + 1, Time: at.Time}
		o.Put(s)
	}
}

// KeptActors is the length up to which a version vector is never pruned, since pruning makes
// readers' contexts stale.
const KeptActors = 50

// Settle prunes a long version vector up to the time t. All replicas must have every write up to
// t, and no older write may still arrive. Then any such write that o lacks was replaced, which
// Base can record instead of the vector. Riak drops the oldest actors regardless of other
// replicas, so a replaced value can return there as a sibling.
func (o *Object) Settle(t uint64) {
	if len(o.seen) <= KeptActors || o.Base.Live {
		return
	}
	for i := range o.Siblings {
		t = min(t, o.Siblings[i].Time-1)
	}
	if t > o.Base.Stamp.Time {
		o.Base.Stamp = wire.Stamp{Time: t}
		o.seen = o.seen.join(nil, t)
	}
}

// CheckRoom refuses a further value for an Object that holds too many.
func (o *Object) CheckRoom() error {
	bytes := len(o.Base.Value)
	for i := range o.Siblings {
		bytes += len(o.Siblings[i].Value)
	}
	switch {
	case len(o.Siblings) > MaxSiblings:
		return wire.Errorf(wire.Refused, "the key has %d values already that do not know of each other: read them and put one back with the context of the read", MaxSiblings)
	case bytes > MaxSiblingsBytes:
		return wire.Errorf(wire.TooLarge, "the key's values would have %d bytes, at most %d together are kept in a bucket with siblings: "+
			"read them and put one back with the context of the read", bytes, MaxSiblingsBytes)
	case len(o.seen) > MaxActors:
		return wire.Errorf(wire.Refused, "over %d copies have written this key, which is more than a context can tell: delete it without a context, then write it anew", MaxActors)
	}
	return nil
}

// Expire makes o hold nothing that has expired at nowMS.
func (o *Object) Expire(nowMS uint64) {
	o.Base.Live = o.Base.Live && !o.Base.Expired(nowMS)
	if !o.Base.Live {
		o.Base.Envelope = Envelope{}
	}
	o.Siblings = slices.DeleteFunc(o.Siblings, func(s Sibling) bool { return s.Expired(nowMS) })
}

// Strip takes the values' bytes out of o.
func (o *Object) Strip() {
	o.Base.Value = nil
	for i := range o.Siblings {
		o.Siblings[i].Value = nil
	}
}

// Values are what o holds, the newest first. A retried write that was stored twice counts as one value.
func (o *Object) Values() []Envelope {
	var values []Envelope
	var ids []uint64
	add := func(id uint64, e Envelope) {
		if id == 0 || !slices.Contains(ids, id) {
			values = append(values, e)
			ids = append(ids, id)
		}
	}
	for _, s := range slices.Backward(o.Siblings) {
		add(s.ID, s.Envelope)
	}
	if o.Base.Live {
		add(o.Base.Stamp.ID, o.Base.Envelope)
	}
	return values
}

// Newest is the time of the newest sibling; 0 if there is none.
func (o *Object) Newest() uint64 {
	if len(o.Siblings) == 0 {
		return 0
	}
	return o.Siblings[len(o.Siblings)-1].Time
}

// objectMark stands where an Envelope has its flags.
const objectMark = 1 << 1

// AppendObject appends the encoding of o to dst.
//
//	u8 2 | stamp | value | u32 n | n × (actor u64, time u64) | siblings
//	value    u32 0, or u32 1 + length and an envelope
//	sibling  actor u64 | time u64 | id u64 | value
func AppendObject(dst []byte, o *Object) []byte {
	dst = o.Base.Stamp.Append(append(dst, objectMark))
	dst = appendValue(dst, o.Base.Live, &o.Base.Envelope)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(o.seen)))
	dst = o.seen.append(dst)
	for i := range o.Siblings {
		s := &o.Siblings[i]
		dst = seen{s.Dot}.append(dst)
		dst = binary.BigEndian.AppendUint64(dst, s.ID)
		dst = appendValue(dst, true, &s.Envelope)
	}
	return dst
}

func appendValue(dst []byte, live bool, e *Envelope) []byte {
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	if live {
		dst = AppendEnvelope(dst, e)
		binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-4)+1)
	}
	return dst
}

// value undoes appendValue.
func (d *decoder) value() (e Envelope, live bool) {
	if n := d.fixed(4); n > 0 {
		e, live = parseEnvelope(d.take(n - 1))
		d.require(live)
	}
	return e, live
}

// parseObject parses an Object that fills b, and checks that it is in normal form.
func parseObject(b []byte) (o Object, ok bool) {
	d := decoder{rest: b}
	d.require(d.fixed(1) == objectMark)
	o.Base.Stamp = d.stamp()
	o.Base.Envelope, o.Base.Live = d.value()
	o.seen, ok = parseSeen(d.take(d.fixed(4) * dotSize))
	for ok && len(d.rest) > 0 {
		s := Sibling{Dot: Dot{d.fixed(8), d.fixed(8)}, ID: d.fixed(8)}
		s.Envelope, ok = d.value()
		o.Siblings = append(o.Siblings, s)
	}
	return o, ok && !d.failed && o.normal()
}

// normal reports whether o remembers nothing that Base hides, and has its siblings
// in order and among what it has seen.
func (o *Object) normal() bool {
	hidden := o.Base.Stamp.Time
	if o.Base.Live && o.Base.Stamp.IsZero() || slices.ContainsFunc(o.seen, func(d Dot) bool { return d.Time <= hidden }) {
		return false
	}
	for i := range o.Siblings {
		s := &o.Siblings[i]
		if s.Time <= hidden || !o.seen.covers(s.Dot) || i > 0 && compareSiblings(o.Siblings[i-1], *s) >= 0 {
			return false
		}
	}
	return true
}

// Package statebucket knows which bucket a key's state belongs to.
//
// A state is the record under its call's key, and that key has no bucket in it. So two buckets meet at one record
// whenever they give a key the same partition. A [Mark] in the record's stamp names the bucket that has written it,
// and a [Usage] notices that a service uses a second one.
//
// The stamp has the mark because every release stores, replicates and backs up stamps as they are, and only compares
// them. A mark thus takes no room and needs no capability, and a write by a release without marks removes it.
//
// The package does no I/O and starts no goroutine.
package statebucket

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// ID is a hash of a bucket's name, in 48 bits.
type ID uint64

// Default is the ID of the bucket with the empty name.
const Default ID = 0

// IDOf returns the ID of a bucket.
func IDOf(bucket string) ID {
	if bucket == "" {
		return Default
	}
	return max(ID(xxhash.Sum64String(bucket)>>16), 1)
}

// Mark says whose state a record or its tombstone is. It takes these parts of a stamp:
//
//	                     Node                            ID
//	the default bucket   upper half as it was | u32 tag  as it was
//	a named bucket       upper half as it was | u32 tag  u48 bucket | u16 start of the key's position
type Mark struct {
	Bucket   ID
	position uint16
}

const (
	defaultTag = 0xb0c4e700
	namedTag   = 0xb0c4e701
)

// MarkFor returns the mark of a call's state.
func MarkFor(r *ring.Ring, bucket string, key []byte) Mark {
	if bucket == "" {
		return Mark{}
	}
	at := r.Position(bucket, key)
	return Mark{IDOf(bucket), binary.BigEndian.Uint16(at[:])}
}

// MarkOf returns the mark in a stamp; false if it has none.
func MarkOf(s wire.Stamp) (Mark, bool) {
	if uint32(s.Node) == namedTag {
		return Mark{ID(s.ID >> 16), uint16(s.ID)}, true
	}
	return Mark{}, uint32(s.Node) == defaultTag
}

// Into returns s with the mark m.
func (m Mark) Into(s wire.Stamp) wire.Stamp {
	node := s.Node >> 32 << 32
	if m.Bucket == Default {
		return wire.Stamp{Time: s.Time, Node: node | defaultTag, ID: s.ID}
	}
	return wire.Stamp{Time: s.Time, Node: node | namedTag, ID: uint64(m.Bucket)<<16 | uint64(m.position)}
}

// Carry returns next with the mark of old, if that has one.
func Carry(old, next wire.Stamp) wire.Stamp {
	if m, marked := MarkOf(old); marked {
		return m.Into(next)
	}
	return next
}

// Shown returns a stored stamp as a service's code sees it.
//
// The mark of a named bucket fills the ID, which is thus the same in all writes of a key. But services tell writes
// apart by their IDs, as with an ETag. So they see the mark mixed with the time and the node, which do identify the
// write, and are the same on all replicas.
func Shown(s wire.Stamp) wire.Stamp {
	if Named(s) {
		const odd = 0x9e3779b97f4a7c15 // the product differs for each time, and in many bits
		s.ID ^= s.Time*odd ^ s.Node
	}
	return s
}

// Stored undoes Shown. The other functions of this package take stored stamps.
func Stored(shown wire.Stamp) wire.Stamp { return Shown(shown) }

// NamedKey is the key of an empty hidden record. A partition of an exact service must have it once a named bucket has
// state there.
const NamedKey = "\xff\xff\xff\xffringcoreb"

// Named reports whether s has the mark of a named bucket.
func Named(s wire.Stamp) bool { return uint32(s.Node) == namedTag }

// Foreign reports whether s has the mark of another bucket than the given one.
func Foreign(s wire.Stamp, bucket string) bool {
	m, marked := MarkOf(s)
	return marked && m.Bucket != IDOf(bucket)
}

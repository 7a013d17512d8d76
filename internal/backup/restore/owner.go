package restore

import (
	"bytes"
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/index"
	"github.com/ringcore/ringcore/vnodes/host"
)

// These are parts of the format of hidden records, as backups have them. docs/maintainers/formats.md has the whole.
const (
	hiddenPrefix = "\xff\xff\xff\xffringcore"
	unsentPrefix = hiddenPrefix + "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff" // of a message that is parked in its outbox
	placeSize    = 16                                                            // a call's time and ID
	targetSize   = 6                                                             // an outbox's service and partition
)

// recordKind says how a record of an exact service belongs to a key.
type recordKind int

const (
	ofPartition recordKind = iota // counts, inboxes and the like, which belong to none
	stateOfKey                    // it does not name its bucket
	partOfKey                     // a map's record, a call that waits at the key, or the name of one
	sentByKey                     // a message that has not left its sender
)

// owner is the key that a record belongs to. For a message, bucket and key are those of its target.
type owner struct {
	kind        recordKind
	bucket, key []byte
	sender      uint64 // of a message: the signature of the key that has sent it; 0 if it has none
}

func ownerOf(it *wire.Item) owner {
	if !host.IsHidden(it.Key) {
		return owner{kind: stateOfKey, key: it.Key}
	}
	rest := it.Key[len(hiddenPrefix):]
	o := owner{kind: partOfKey}
	_, inOutbox := host.MessageTarget(it.Key)
	switch {
	case inOutbox:
		o.kind = sentByKey
		rest = rest[1+targetSize+placeSize:]
	case host.IsCall(it.Key) && parkedUnsent(it.Value):
		return owner{kind: sentByKey}
	case host.IsCall(it.Key):
		rest = rest[1+placeSize:]
	case bytes.HasPrefix(rest, []byte("m")), bytes.HasPrefix(rest, []byte("n")):
		rest = rest[1:]
	default:
		return owner{}
	}
	o.bucket, rest, _ = wire.CutBytes(rest)
	o.key, rest, _ = wire.CutBytes(rest)
	if inOutbox && len(rest) == 8 {
		o.sender = binary.BigEndian.Uint64(rest) << 16 >> 16
	}
	return o
}

// parkedUnsent reports whether a stored call is a message which an operator has parked in its outbox.
func parkedUnsent(value []byte) bool {
	_, rest, _ := wire.CutBytes(value[min(len(value), 2):])
	_, body, _ := wire.CutBytes(rest)
	return bytes.HasPrefix(body, []byte(unsentPrefix))
}

// A message's signature is the exclusive or of these two.

func keySignature(key []byte) uint64 { return xxhash.Sum64(key) >> 16 }

func bucketSignature(service string, bucket []byte) uint64 {
	return (3*xxhash.Sum64(bucket))>>16 ^ uint64(wire.ServiceID(service))
}

// keySet is the keys that some records of one service and partition belong to.
type keySet struct {
	service string
	states  map[digest]bool // by key
	parts   map[digest]bool // by bucket and key
	keys    map[digest]bool // by key: all of those
	signers map[uint64]bool // the signatures of parts, and the keySignatures of states
}

func newKeySet(service string) *keySet {
	return &keySet{service, make(map[digest]bool), make(map[digest]bool), make(map[digest]bool), make(map[uint64]bool)}
}

func (o *owner) digest() digest { return digestOf(append(wire.AppendBytes(nil, o.bucket), o.key...)) }

// add notes the key of a state or of a part. A message that is on its way says nothing of what its sender stores.
func (s *keySet) add(o *owner) {
	switch o.kind {
	case stateOfKey:
		s.states[digestOf(o.key)] = true
		s.signers[keySignature(o.key)] = true
	case partOfKey:
		s.parts[o.digest()] = true
		s.signers[keySignature(o.key)^bucketSignature(s.service, o.bucket)] = true
	default:
		return
	}
	if !o.inIndex() {
		s.keys[digestOf(o.key)] = true
	}
}

// has reports whether a record belongs to one of the keys.
func (s *keySet) has(o *owner) bool {
	switch o.kind {
	case stateOfKey:
		return s.keys[digestOf(o.key)]
	case partOfKey:
		return s.parts[o.digest()] || s.states[digestOf(o.key)]
	case sentByKey: // the bucket of a state is not known: it is usually empty, or that of the target
		return s.signers[o.sender] || s.signers[o.sender^bucketSignature(s.service, nil)] || s.signers[o.sender^bucketSignature(s.service, o.bucket)]
	}
	return false
}

// inIndex reports whether the record is an entry of an index, or a message to one. Indexes are repaired after a restore.
func (o *owner) inIndex() bool { return string(o.bucket) == index.Bucket }

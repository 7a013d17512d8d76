package hidden

import (
	"encoding/binary"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Capability is in use once all members know hidden records. From version 2 on, a message names its sender's position.
const Capability = "deferred" // metadata.DeferredCapability

// Prefix begins the key of every hidden record, and End is the first key after them.
const (
	Prefix = "\xff\xff\xff\xffringcore"
	End    = "\xff\xff\xff\xffringcorf"
)

// Is reports whether key is that of a hidden record.
func Is(key []byte) bool { return len(key) >= len(Prefix) && string(key[:len(Prefix)]) == Prefix }

// After Prefix, a key has one of these tags and what follows it. Integers are big-endian, and times count
// microseconds since 1970. An owner is "uvarint len, bucket | uvarint len, key". A call's value is in [Call.value].
const (
	tagHead   = 'h' // service u32 | partition u16                                        see head
	tagInbox  = 'i' // service u32 | partition u16                                        the number of its last message that has run
	tagMap    = 'm' // owner | uvarint len, name | position                               see map.go
	tagName   = 'n' // owner | name                                                       a timer's time u64 | id u64; see names.go
	tagOutbox = 'o' // service u32 | partition u16 | id u64 | id u64 | owner | from u16   a message for that partition
	tagParked = 'p' // since u64 | id u64 | owner                                         a call that has failed for good
	tagQueue  = 'q' // due u64 | id u64 | owner                                           a call that runs here
	tagState  = 's' //                                                                    see state
	tagTask   = 't' // due u64 | id u64 | owner                                           a task

	tagSending  = 'u' // see SendingKey
	tagFence    = 'f' // service u32 | partition u16; see Receipt.Fence
	tagRestored = 'e' // see RestoredKey
)

// Lane is the common beginning of the keys of calls that wait in line.
type Lane string

// The lanes of a partition, besides one outbox for each partition that it sends to.
const (
	Queue  = Lane(Prefix + string(tagQueue))
	Tasks  = Lane(Prefix + string(tagTask))
	parked = Lane(Prefix + string(tagParked))
)

const outboxes = Prefix + string(tagOutbox)

// pairKey names a partition of a service under a tag.
func pairKey(tag byte, service uint32, p ring.Partition) []byte {
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint32(append([]byte(Prefix), tag), service), uint16(p))
}

// Target returns the service that an outbox sends to; false for another lane.
func (l Lane) Target() (service uint32, ok bool) {
	if len(l) == len(Queue) {
		return 0, false
	}
	return binary.BigEndian.Uint32([]byte(l[len(outboxes):])), true
}

// headKey is the key of an outbox's head.
func (l Lane) headKey() []byte { return append([]byte(Prefix+string(tagHead)), l[len(outboxes):]...) }

// from is the first key of l at time t or later.
func (l Lane) from(t uint64) []byte { return binary.BigEndian.AppendUint64([]byte(l), t) }

// has reports whether key is in l.
func (l Lane) has(key []byte) bool { return len(key) > len(l) && string(key[:len(l)]) == string(l) }

// Waiting returns the lane of a call's key and its time there; false for a parked call and any other key.
func Waiting(key []byte) (l Lane, t uint64, ok bool) {
	n := laneSize(key)
	if n == 0 || parked.has(key) {
		return "", 0, false
	}
	return Lane(key[:n]), binary.BigEndian.Uint64(key[n:]), true
}

// laneSize is the length of the lane in a call's key, 0 for any other key.
func laneSize(key []byte) (n int) {
	if !Is(key) || len(key) == len(Prefix) {
		return 0
	}
	switch key[len(Prefix)] {
	case tagQueue, tagTask, tagParked:
		n = len(Queue)
	case tagOutbox:
		n = len(outboxes) + 6
	}
	if len(key) < n+16 {
		return 0
	}
	return n
}

// Time is t as a time of the keys, rounded up.
func Time(t time.Time) uint64 {
	const never = 1 << 42 // seconds; far from an overflow
	if t.Unix() > never {
		return never * 1e6
	}
	return uint64(max(t.Add(time.Microsecond-1).UnixMicro(), 1))
}

// Owner is the bucket and key that a hidden record belongs to.
type Owner struct {
	Bucket string
	Key    []byte
}

func (o Owner) append(b []byte) []byte {
	return wire.AppendBytes(wire.AppendString(b, o.Bucket), o.Key)
}

func cutOwner(b []byte) (o Owner, rest []byte, ok bool) {
	bucket, b, ok1 := wire.CutBytes(b)
	key, b, ok2 := wire.CutBytes(b)
	return Owner{string(bucket), key}, b, ok1 && ok2
}

func nameKey(o Owner, name string) []byte {
	return append(o.append(append([]byte(Prefix), tagName)), name...)
}

// Kind says what has made a call.
type Kind uint8

// The kinds.
const (
	Timer Kind = iota + 1
	Message
	Task
	Result // the command that takes a task's result or failure
	Chore  // see chore.go
)

func (k Kind) String() string {
	return map[Kind]string{Timer: "timer", Message: "message", Task: "task", Result: "result", Chore: "chore"}[k]
}

// Call is a deferred call.
type Call struct {
	Lane Lane
	Time uint64 // when it is due; of a parked call, since when it is, unless it keepsItsTime; of a message in an outbox, its ID
	ID   uint64 // unique in its partition, and rising
	Owner
	// From is the first two bytes of the position on the ring from which a message in an outbox was sent. It is empty
	// in one that was stored under version 1 of the Capability. Six more bytes may follow: see Sign.
	From []byte
	// Number is what the target knows a message by, once it is in a batch. It is the ID, unless that is no higher than
	// the number before: Place can bring the messages of several partitions together.
	Number uint64

	Kind  Kind
	Tries int    // that have failed
	Name  string // of a timer; of a task or its result, see Origin
	Error string // of the last try
	Body  []byte // the command, or the task
}

// Parked reports whether c has failed for good.
func (c *Call) Parked() bool { return c.Lane == parked }

// RecordKey is the key of c's record.
func (c *Call) RecordKey() []byte {
	b := append(make([]byte, 0, len(c.Lane)+24+len(c.Bucket)+len(c.Key)), c.Lane...)
	return append(c.Owner.append(appendID(appendID(b, c.Time), c.ID)), c.From...)
}

// value is the value of c's record.
//
//	u8 kind | u8 tries | uvarint len, name | uvarint len, error | rest: body
func (c *Call) value() []byte {
	b := append(make([]byte, 0, 8+len(c.Name)+len(c.Error)+len(c.Body)), byte(c.Kind), byte(c.Tries))
	return append(wire.AppendString(wire.AppendString(b, c.Name), c.Error), c.Body...)
}

// ParseCall reads the record of a call, whose memory the result shares.
func ParseCall(key, value []byte) (c Call, err error) {
	n := laneSize(key)
	if n == 0 || len(value) < 2 {
		return c, errDamaged
	}
	owner, from, ok := cutOwner(key[n+16:])
	name, rest, ok1 := wire.CutBytes(value[2:])
	text, rest, ok2 := wire.CutBytes(rest)
	if !ok || !ok1 || !ok2 {
		return c, errDamaged
	}
	return Call{
		Lane: Lane(key[:n]), Time: binary.BigEndian.Uint64(key[n:]), ID: binary.BigEndian.Uint64(key[n+8:]), Owner: owner, From: from,
		Kind: Kind(value[0]), Tries: int(value[1]), Name: string(name), Error: string(text), Body: rest,
	}, nil
}

var errDamaged = wire.Errorf(wire.Corrupt, "the record of a deferred call does not parse")

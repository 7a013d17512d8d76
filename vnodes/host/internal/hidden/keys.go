package hidden

import (
	"encoding/binary"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Capability is in use once all members know hidden records. From version 2 on, a message names its sender's position.
const Capability = "deferred" // metadata.DeferredCapability

// Prefix begins the key of every hidden record, and End is the first key after them.
const (
	Prefix = "\xff\xff\xff\xffringcore"
	End    = "\xff\xff\xff\xffringcorf"
)

// Is reports whether key belongs to a hidden record.
func Is(key []byte) bool { return len(key) >= len(Prefix) && string(key[:len(Prefix)]) == Prefix }

// After Prefix, a key has one of these tags and what follows it. Integers are big-endian, and times count
// microseconds since 1970. An owner is "uvarint len, bucket | uvarint len, key".
const (
	TagNamed    = 'b' //                                                                    see NamedKey
	TagRestored = 'e' //                                                                    see RestoredKey
	TagFence    = 'f' // service u32 | partition u16                                        tries from there before this time run nothing
	TagHead     = 'h' // service u32 | partition u16                                        the last message delivered to there
	TagInbox    = 'i' // service u32 | partition u16                                        the last message from there that has run
	TagCatalog  = 'k' // owner | lane's tag | time u64 | id u64                             the owner has that call
	TagLeader   = 'l' //                                                                    see LeaderKey
	TagMap      = 'm' // owner | uvarint len, name | position                               a map's header or entry
	TagName     = 'n' // owner | name                                                       where the timer or task of that name is
	TagOutbox   = 'o' // service u32 | partition u16 | id u64 | id u64 | owner | from u16   a message for that partition
	TagParked   = 'p' // since u64 | id u64 | owner                                         a call that has failed for good
	TagQueue    = 'q' // due u64 | id u64 | owner                                           a call that runs here
	TagState    = 's' //                                                                    see StateKey
	TagTask     = 't' // due u64 | id u64 | owner                                           a task
	TagSending  = 'u' //                                                                    see SendingKey
)

// NamedKey is the key of an empty record, which says that a named bucket may have state in the partition.
const NamedKey = Prefix + string(TagNamed)

// StateKey is the key of the counts of a partition's calls.
const StateKey = Prefix + string(TagState)

// SendingKey is the key of the record that lists the outboxes whose messages may have run at their target.
const SendingKey = Prefix + string(TagSending)

// RestoredKey is deleted by a command that restores messages into an outbox that is in use. Runners then search for
// them, since their IDs may be those of messages that are long delivered.
const RestoredKey = Prefix + string(TagRestored)

// LeaderKey is deleted before each call of WhileLeading. The time of the tombstone's stamp is that call's token.
const LeaderKey = Prefix + string(TagLeader)

// Time is t as a time of the keys, rounded up.
func Time(t time.Time) uint64 {
	const never = 1 << 42 // seconds; far from an overflow
	if t.Unix() > never {
		return never * 1e6
	}
	return uint64(max(t.Add(time.Microsecond-1).UnixMicro(), 1))
}

// AppendNumbers appends times, IDs or other numbers, each as a u64.
func AppendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return b
}

// Owner is the bucket and key that a hidden record belongs to.
type Owner struct {
	Bucket string
	Key    []byte
}

// Append appends o as keys have it.
func (o Owner) Append(b []byte) []byte {
	return wire.AppendBytes(wire.AppendString(b, o.Bucket), o.Key)
}

// ParseOwner reads the owner that b begins with.
func ParseOwner(b []byte) (o Owner, rest []byte, ok bool) {
	bucket, b, ok1 := wire.CutBytes(b)
	key, b, ok2 := wire.CutBytes(b)
	return Owner{string(bucket), key}, b, ok1 && ok2
}

// NameKey is the key of the record that an owner has under a name.
func NameKey(o Owner, name string) []byte { return append(o.KeyPrefix(TagName, len(name)), name...) }

// KeyPrefix returns the beginning of o's keys with that tag, with room for so many more bytes.
func (o Owner) KeyPrefix(tag byte, room int) []byte {
	b := make([]byte, 0, len(Prefix)+8+len(o.Bucket)+len(o.Key)+room)
	return o.Append(append(append(b, Prefix...), tag))
}

package codec

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"sort"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// LockTableKey is the record key of a partition's list of Locks. Followed by a LockID, it is the key of
// that lock's Intent or Decision. These records lie in the empty bucket, which users cannot name, and
// their values are Envelopes.
const LockTableKey = "\x00locks"

// IsLockRecord reports whether a record key belongs to open transactions.
func IsLockRecord(key []byte) bool { return bytes.HasPrefix(key, []byte(LockTableKey)) }

// RecordKey returns the key of the lock's Intent or Decision.
func (id LockID) RecordKey() []byte { return append([]byte(LockTableKey), id[:]...) }

// Lock is an entry of a partition's lock table.
//
//	id | primary | u16 ttl in ms | u8 committed | uvarint len, keys
type Lock struct {
	ID, Primary LockID // equal in the primary lock
	TTL         time.Duration
	Committed   bool // it is a commit record, and has no keys
	Keys        KeySet
}

// AppendLocks appends the encoding of a lock table to dst.
func AppendLocks(dst []byte, locks []Lock) []byte {
	for _, l := range locks {
		dst = appendLockTTL(appendLockIDs(dst, []LockID{l.ID, l.Primary}), l.TTL)
		dst = wire.AppendBytes(appendFlag(dst, l.Committed), l.Keys)
	}
	return dst
}

var errLockRecord = wire.Errorf(wire.Corrupt, "a record of a transaction does not parse")

// ParseLocks reads a lock table.
func ParseLocks(b []byte) ([]Lock, error) {
	const head = 2*lockIDSize + 3
	var locks []Lock
	for len(b) > 0 {
		keys, rest, ok := wire.CutBytes(b[min(head, len(b)):])
		if !ok {
			return nil, errLockRecord
		}
		locks = append(locks, Lock{
			ID: LockID(b), Primary: LockID(b[lockIDSize:]),
			TTL: parseLockTTL(b[2*lockIDSize:]), Committed: b[head-1] != 0, Keys: keys,
		})
		b = rest
	}
	return locks, nil
}

// KeySet holds the sorted hashes of record keys. A collision only makes a request wait.
type KeySet []byte

const keyHashSize = 8

// NewKeySet returns the set of keys in bucket.
func NewKeySet(bucket string, keys [][]byte) KeySet { return KeySet(nil).With(bucket, keys) }

// With returns the union of s and keys in bucket.
func (s KeySet) With(bucket string, keys [][]byte) KeySet {
	hashes := slices.AppendSeq(make([][]byte, 0, len(keys)), slices.Chunk([]byte(s), keyHashSize))
	for _, key := range keys {
		sum := sha256.Sum256(RecordKey(bucket, key))
		hashes = append(hashes, sum[:keyHashSize])
	}
	slices.SortFunc(hashes, bytes.Compare)
	return slices.Concat(slices.CompactFunc(hashes, bytes.Equal)...)
}

// Locked reports whether one of locks holds the record key.
func Locked(locks []Lock, key []byte) bool {
	sum := sha256.Sum256(key)
	return slices.ContainsFunc(locks, func(l Lock) bool {
		_, found := sort.Find(len(l.Keys)/keyHashSize, func(i int) int {
			return bytes.Compare(sum[:keyHashSize], l.Keys[i*keyHashSize:][:keyHashSize])
		})
		return found
	})
}

// Intent holds the writes of a lock until its transaction is decided.
//
//	uvarint len, bucket | stamp | rest: writes
type Intent struct {
	Bucket string
	Stamp  wire.Stamp // later than the records that Writes replace
	Writes []Write
}

// AppendIntent appends the encoding of in to dst.
func AppendIntent(dst []byte, in *Intent) []byte {
	dst = in.Stamp.Append(wire.AppendString(dst, in.Bucket))
	for i := range in.Writes {
		dst = AppendWrite(dst, &in.Writes[i])
	}
	return dst
}

// ParseIntent reads an Intent.
func ParseIntent(b []byte) (Intent, error) {
	bucket, b, ok := wire.CutBytes(b)
	if !ok || len(b) < wire.StampSize {
		return Intent{}, errLockRecord
	}
	in := Intent{Bucket: string(bucket)}
	in.Stamp, _ = wire.ParseStamp(b)
	for b = b[wire.StampSize:]; len(b) > 0; {
		var w Write
		if w, b, ok = CutWrite(b); !ok {
			return Intent{}, errLockRecord
		}
		in.Writes = append(in.Writes, w)
	}
	return in, nil
}

// The commands of two-phase commit; see package txn. Their bodies are a TxnCommand.
const (
	// OpPrepare evaluates Program, locks its keys and saves its writes. It replies a LockID and the
	// program's Reply.
	OpPrepare Op = 7
	// OpCommit commits the transaction whose primary lock is Lock: it applies that lock's writes and turns
	// it into a commit record, which lists Others. It replies a Decision.
	OpCommit Op = 8
	// OpAbort removes the primary lock Lock, unless it is a commit record. It replies a Decision.
	OpAbort Op = 9
	// OpApply applies the writes of Lock and removes it.
	OpApply Op = 10
	// OpDiscard removes Lock, which may be a commit record.
	OpDiscard Op = 11
	// OpExtend is OpPrepare for a lock that is held: Program sees the writes of Lock, and its keys and
	// writes are added. It never waits, and fails with Conflict if the lock is gone.
	OpExtend Op = 12
)

// IsTxn reports whether the command b is a TxnCommand.
func IsTxn(b []byte) bool { return len(b) > 0 && Op(b[0]) >= OpPrepare && Op(b[0]) <= OpExtend }

// LockID identifies one prepared part of a transaction. It cannot be guessed, and knowing it is the
// permission to end the lock.
//
//	u16 partition | 16 random bytes
type LockID [lockIDSize]byte

const lockIDSize = 18

// Partition returns the partition that holds the lock.
func (id LockID) Partition() uint16 { return binary.BigEndian.Uint16(id[:]) }

// MaxPart limits the bytes of one part of a transaction, and of its writes.
const MaxPart = MaxValue + 256<<10

// ErrPartTooLarge reports a part that exceeds a limit.
var ErrPartTooLarge error = wire.Errorf(wire.TooLarge,
	"the transaction has too many keys, or more than %d MiB, in one partition: split it", MaxValue>>20)

// MaxLockTTL is the longest that a coordinator may hold a lock.
const MaxLockTTL = 30 * time.Second

// TxnCommand is a step of two-phase commit.
//
//	prepare, extend  u8 op | lock | u16 ttl in ms | u8 wait | rest: program
//	others           u8 op | lock | rest: locks
type TxnCommand struct {
	Op     Op
	Lock   LockID   // in OpPrepare the primary lock, or zero to create it
	Others []LockID // OpCommit

	// OpPrepare only, and Program also in OpExtend.
	TTL     time.Duration // after which the transaction may be aborted
	Wait    bool          // a locked key gives Busy, which routers retry, instead of Conflict
	Program Program
}

// AppendTxnCommand appends the encoding of c to dst.
func AppendTxnCommand(dst []byte, c *TxnCommand) []byte {
	dst = append(append(dst, byte(c.Op)), c.Lock[:]...)
	if c.Op != OpPrepare && c.Op != OpExtend {
		return appendLockIDs(dst, c.Others)
	}
	return AppendProgram(appendFlag(appendLockTTL(dst, c.TTL), c.Wait), &c.Program)
}

// ParseTxnCommand reads a TxnCommand.
func ParseTxnCommand(b []byte) (c TxnCommand, err error) {
	if !IsTxn(b) || len(b) < 1+lockIDSize {
		return c, errBody("transaction command", b)
	}
	c.Op = Op(b[0])
	c.Lock = LockID(b[1:])
	rest := b[1+lockIDSize:]
	ok := false
	if c.Op != OpPrepare && c.Op != OpExtend {
		c.Others, ok = parseLockIDs(rest)
	} else if len(rest) >= 3 {
		ok = true
		c.TTL = parseLockTTL(rest)
		c.Wait = rest[2] != 0
		c.Program, err = ParseProgram(rest[3:])
	}
	if !ok {
		return c, errBody("transaction command", b)
	}
	return c, err
}

// ParsePrepared reads the reply to OpPrepare and OpExtend.
func (p *Program) ParsePrepared(b []byte) (LockID, []Reply, error) {
	if len(b) < lockIDSize {
		return LockID{}, nil, errReply("lock", b)
	}
	replies, err := p.ParseReplies(b[lockIDSize:])
	return LockID(b), replies, err
}

// TxnState is the outcome of a transaction, according to its primary lock.
type TxnState uint8

// The outcomes.
const (
	TxnUnknown   TxnState = 0 // no such lock: aborted earlier, or committed and applied everywhere
	TxnAborted   TxnState = 1 // by this command
	TxnCommitted TxnState = 2
)

// Decision is the reply to OpCommit and OpAbort, and the content of a commit record.
//
//	u8 state | rest: locks
type Decision struct {
	State  TxnState
	Others []LockID // to be applied, if committed
}

// AppendDecision appends the encoding of d to dst.
func AppendDecision(dst []byte, d Decision) []byte {
	return appendLockIDs(append(dst, byte(d.State)), d.Others)
}

// ParseDecision reads a Decision.
func ParseDecision(b []byte) (Decision, error) {
	if len(b) > 0 && TxnState(b[0]) <= TxnCommitted {
		if others, ok := parseLockIDs(b[1:]); ok {
			return Decision{TxnState(b[0]), others}, nil
		}
	}
	return Decision{}, errReply("decision", b)
}

func appendLockIDs(dst []byte, ids []LockID) []byte {
	for _, id := range ids {
		dst = append(dst, id[:]...)
	}
	return dst
}

func parseLockIDs(b []byte) (ids []LockID, ok bool) {
	for ; len(b) >= lockIDSize; b = b[lockIDSize:] {
		ids = append(ids, LockID(b))
	}
	return ids, len(b) == 0
}

func appendLockTTL(dst []byte, ttl time.Duration) []byte {
	return binary.BigEndian.AppendUint16(dst, uint16(min(ttl, MaxLockTTL).Milliseconds()))
}

func parseLockTTL(b []byte) time.Duration {
	return time.Duration(binary.BigEndian.Uint16(b)) * time.Millisecond
}

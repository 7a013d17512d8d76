package calls

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/calltrace"
	"github.com/ringcore/ringcore/internal/services/txstate"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

// Kind says what has made a call.
type Kind uint8

// The kinds.
const (
	Timer Kind = iota + 1
	Message
	Task
	Result // the command that takes a task's result or failure
	Chore  // the toolkit's own upkeep of a map, or of messages that wait, a task's expiry, or a Mark; neither counted nor listed
)

var kindNames = map[Kind]string{Timer: "timer", Message: "message", Task: "task", Result: "result", Chore: "chore"}

func (k Kind) String() string { return kindNames[k] }

// Call is a deferred call.
type Call struct {
	Lane hidden.Lane
	Time uint64 // when it is due; of a parked call, since when it is, unless it is a timer that has never run; of a message in an outbox, its ID
	ID   uint64 // unique in its partition, and rising
	hidden.Owner
	// From is the first two bytes of the position on the ring from which a message in an outbox was sent. It is empty
	// in one that was stored under version 1 of hidden.Capability. Six more bytes may follow: see Store.Send.
	From []byte
	// Number is what the target knows a message by, once it is in a batch. It is the ID, unless that is no higher than
	// the number before: hidden.Place can bring the messages of several partitions together.
	Number uint64
	// FirstDue is the ID that a message got when it was sent, or the time at which a timer was first due. It is 0 as long
	// as the fields above tell that: see KeepDue.
	FirstDue uint64

	Kind  Kind
	Tries int    // that have failed
	Name  string // of a timer; of a task or its result, see Origin
	Error string // of the last try
	Body  []byte // the command, or the task

	Trace *calltrace.Link
	Chain Chain
	Claim Claim       // of a task
	Last  LastCommand // of a claimed task
	OfTry bool        // it is a command that a running task makes, and has no record

	WorkerTimeout time.Duration // with which the worker's try in Claim has begun; 0 for the default
	Permit        uint64        // the number of that try's permit; 0 if it has none
	LostTry       uint64        // the token of a worker's try that was given up, until the next claim: its success still counts

	TaskTries *txstate.FailedTries // of a result whose task had failed before; not stored
}

// Parked reports whether c has failed for good.
func (c *Call) Parked() bool { return c.Lane == hidden.Parked }

// Home is the lane in which c waits to run in this partition.
func (c *Call) Home() hidden.Lane {
	if c.Kind == Task {
		return hidden.Tasks
	}
	return hidden.Queue
}

// Identity tells the calls of a partition apart. Their IDs may not, once those of several are restored into one.
func (c *Call) Identity() uint64 { return c.ID ^ xxhash.Sum64(c.Key) ^ 3*xxhash.Sum64String(c.Bucket) }

// RecordKey is the key of c's record.
func (c *Call) RecordKey() []byte {
	b := append(make([]byte, 0, len(c.Lane)+24+len(c.Bucket)+len(c.Key)+len(c.From)), c.Lane...)
	return append(c.Owner.Append(hidden.AppendNumbers(b, c.Time, c.ID)), c.From...)
}

// Value is the value of c's record.
//
//	u8 kind | u8 tries | uvarint len, name | uvarint len, Notes and error | rest: body
func (c *Call) Value() []byte {
	notes := c.AppendNotes(make([]byte, 0, 2*calltrace.Size), recordNotes)
	notes = append(notes, c.Error...)
	b := append(make([]byte, 0, 8+len(c.Name)+len(notes)+len(c.Body)), byte(c.Kind), byte(min(c.Tries, math.MaxUint8)))
	return append(wire.AppendBytes(wire.AppendString(b, c.Name), notes), c.Body...)
}

// Parse reads the record of a call, whose memory the result shares.
func Parse(key, value []byte) (c Call, err error) {
	n := hidden.LaneSize(key)
	if n == 0 {
		return c, errDamaged
	}
	owner, from, ownerOK := hidden.ParseOwner(key[n+16:])
	name, notes, body, valueOK := splitValue(value)
	if !ownerOK || !valueOK {
		return c, errDamaged
	}
	c = Call{
		Lane: hidden.LaneOf(key), Time: binary.BigEndian.Uint64(key[n:]), ID: binary.BigEndian.Uint64(key[n+8:]), Owner: owner, From: from,
		Kind: Kind(value[0]), Tries: int(value[1]), Name: string(name), Body: body,
	}
	c.Error = string(c.CutNotes(notes, recordNotes))
	return c, nil
}

// ParseKey is Parse for the fields that the key of a record has. They are enough to find the call again.
func ParseKey(key []byte) (Call, error) { return Parse(key, new(Call).Value()) }

// ClaimOf returns the claim in the value of a call's record.
func ClaimOf(value []byte) Claim {
	_, notes, _, _ := splitValue(value) // Parse reports damage
	var c Call
	c.CutNotes(notes, TraceNote|ChainNote|claimNote) // the last command, which follows, can be large
	return c.Claim
}

// splitValue returns the fields of a record's value that follow its kind and tries.
func splitValue(value []byte) (name, notes, body []byte, ok bool) {
	if len(value) < 2 {
		return nil, nil, nil, false
	}
	name, rest, nameOK := wire.CutBytes(value[2:])
	notes, body, notesOK := wire.CutBytes(rest)
	return name, notes, body, nameOK && notesOK
}

// ParseCopy is Parse for a record whose memory must not be kept.
func ParseCopy(key, value []byte) (Call, error) { return Parse(CloneBoth(key, value)) }

// CloneBoth copies two slices in one allocation.
func CloneBoth(key, value []byte) (keyCopy, valueCopy []byte) {
	both := slices.Concat(key, value)
	return both[:len(key):len(key)], both[len(key):]
}

var errDamaged = wire.Errorf(wire.Corrupt, "the record of a deferred call does not parse")

// isChore reports whether a stored call is a chore.
func isChore(value []byte) bool { return len(value) > 0 && Kind(value[0]) == Chore }

// IsUpkeep reports whether a record is one that deletions write too, so that a full disk must take it.
func IsUpkeep(key, value []byte) bool {
	return hidden.Queue.Has(key) && isChore(value) || string(key) == hidden.StateKey
}

// A message that is parked in its outbox has a key of the sending partition as its owner, so it is placed and found like
// any parked call. Its body says what it is for:
//
//	unsentPrefix | service u32 | owner | rest: command
//
// An older version that retries it takes it for a chore whose name does not parse, and parks it again.
const unsentPrefix = hidden.Prefix + "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff"

// UnsentBody returns the body of a message that is parked in its outbox.
func UnsentBody(service uint32, to hidden.Owner, cmd []byte) []byte {
	return append(to.Append(binary.BigEndian.AppendUint32([]byte(unsentPrefix), service)), cmd...)
}

// Unsent returns the target and the command of a message that was parked in its outbox; false for any other call.
func (c *Call) Unsent() (service uint32, to hidden.Owner, cmd []byte, ok bool) {
	rest, found := bytes.CutPrefix(c.Body, []byte(unsentPrefix))
	if !found || c.Kind != Message || len(rest) < 4 {
		return 0, hidden.Owner{}, nil, false
	}
	to, cmd, ok = hidden.ParseOwner(rest[4:])
	return binary.BigEndian.Uint32(rest), to, cmd, ok
}

package consensus

import (
	"encoding/binary"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Kind is what a request asks for. Append only.
type Kind uint8

// The kinds of requests.
const (
	Append   Kind = 1 // store the entries, if any, and grant a lease
	PreVote  Kind = 2 // would you vote for me in Term?
	Vote     Kind = 3
	TakeOver Kind = 4 // the leader of Term has given up its lease: campaign now
	AskTerm  Kind = 5 // the sender has lost its state
)

// Flags modify a request.
type Flags uint8

// The flags.
const (
	Ready      Flags = 1 << 0 // Append: the leader has committed an entry in this term and gen
	Oldest     Flags = 1 << 1 // Append: the leader has no earlier entries
	HandedOver Flags = 1 << 2 // Vote: the previous leader has sent TakeOver
	afterMerge Flags = 1 << 3 // PreVote, Vote: too few logs are intact, so a voter must have merged the others' records
)

// Request is a message from one member to another. Gen travels in the frame's header.
//
//	u8 kind | u8 flags | u8 from | uvarint term, index, log term, commit, shared | entries
//	entry: uvarint term | u64 time | uvarint len, data
type Request struct {
	Kind  Kind
	Flags Flags
	From  int // index among the members
	Gen   uint64
	Term  uint64
	// Index and LogTerm identify the entry before Entries, or a candidate's last entry.
	Index, LogTerm uint64
	Commit         uint64
	Shared         uint64 // no member needs entries up to this index
	Entries        []Entry
}

// Response answers a Request.
//
//	u8 ok | u8 memory | u8 fitness | i8 leader | uvarint term, commit | u8 former, left out if 0
type Response struct {
	OK      bool
	Memory  Memory
	Fitness Fitness
	Leader  int // the member whose lease forbids a vote, or None
	Term    uint64
	Commit  uint64
	Former  int // as in State
}

// Envelope is a request to be sent. The host reports its outcome once, with [Replica.Receive] or
// [Replica.Failed].
type Envelope struct {
	Request
	To    int // index among the members
	sent  time.Duration
	round uint32 // of the election, or of replication to this member
}

// Sent is when the request left the replica, if it is an Append.
func (e *Envelope) Sent() time.Duration { return e.sent }

// MaxData is the longest Data of an entry, so that a request fits into a frame.
const MaxData = wire.MaxBody - 1<<10

// Encode returns the body of q.
func (q *Request) Encode() []byte {
	b := append(make([]byte, 0, 24+Size(q.Entries)), byte(q.Kind), byte(q.Flags), byte(q.From))
	b = appendUvarints(b, q.Term, q.Index, q.LogTerm, q.Commit, q.Shared)
	for i := range q.Entries {
		e := &q.Entries[i]
		b = wire.AppendBytes(binary.BigEndian.AppendUint64(binary.AppendUvarint(b, e.Term), e.Time), e.Data)
	}
	return b
}

// Parse reads a body into q, reusing the capacity of q.Entries. Their data shares b's memory.
func (q *Request) Parse(b []byte) error {
	if len(b) < 3 || Kind(b[0]) < Append || Kind(b[0]) > AskTerm {
		return wire.ErrBody
	}
	q.Kind = Kind(b[0])
	q.Flags = Flags(b[1])
	q.From = int(b[2])
	q.Entries = q.Entries[:0]
	b, ok := parseUvarints(b[3:], &q.Term, &q.Index, &q.LogTerm, &q.Commit, &q.Shared)
	for ok && len(b) > 0 {
		var e Entry
		if b, ok = parseUvarints(b, &e.Term); !ok || len(b) < 8 {
			return wire.ErrBody
		}
		e.Time = binary.BigEndian.Uint64(b)
		e.Data, b, ok = wire.CutBytes(b[8:])
		q.Entries = append(q.Entries, e)
	}
	if !ok {
		return wire.ErrBody
	}
	return nil
}

// Encode returns the body of a.
func (a *Response) Encode() []byte {
	b := append(make([]byte, 0, 16), 0, byte(a.Memory), byte(a.Fitness), byte(a.Leader))
	if a.OK {
		b[0] = 1
	}
	b = appendUvarints(b, a.Term, a.Commit)
	if a.Former > 0 {
		b = append(b, byte(a.Former))
	}
	return b
}

// Parse reads a body into a.
func (a *Response) Parse(b []byte) error {
	if len(b) < 4 {
		return wire.ErrBody
	}
	a.OK = b[0] == 1
	a.Memory = Memory(b[1])
	a.Fitness = Fitness(b[2])
	a.Leader = int(int8(b[3]))
	b, ok := parseUvarints(b[4:], &a.Term, &a.Commit)
	if !ok {
		return wire.ErrBody
	}
	a.Former = 0
	if len(b) > 0 {
		a.Former = int(b[0])
	}
	return nil
}

func appendUvarints(b []byte, all ...uint64) []byte {
	for _, n := range all {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

func parseUvarints(b []byte, into ...*uint64) (rest []byte, ok bool) {
	for _, to := range into {
		if len(b) > 0 && b[0] < 0x80 {
			*to = uint64(b[0])
			b = b[1:]
			continue
		}
		n, width := binary.Uvarint(b)
		if width <= 0 {
			return nil, false
		}
		*to = n
		b = b[width:]
	}
	return b, true
}

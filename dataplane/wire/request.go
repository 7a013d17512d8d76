package wire

import (
	"cmp"
	"encoding/binary"
	"time"

	"github.com/ringcore/ringcore/internal/waiting"
)

// Request is a request on its way to a vnode of this node, from any listener: OpCommand and
// OpRead with a Call, OpEffect with an Effect.
type Request struct {
	// A node allocates one for each message, so small fields stand together.
	Op        Op
	Flags     Flags
	Partition uint16
	Service   uint32
	Gen       uint64 // of the partition, in the ring that the request was planned with
	Epoch     uint64 // of the ring that the request was planned with
	Call      Call   // OpCommand, OpRead
	Effect    []byte // OpEffect: opaque outside package vnodes
	For       string // with FlagFallback: the node id that is stood in for
	Deadline  time.Time
	Arrived   time.Time // OpRead: a time since its caller has made it; may be zero
	FirstSent time.Time // of an exact command that has an Age
	Caller    Caller    // OpCommand: may be nil
	Trace     *Trace    // the parent of the vnode's work; nil if the request belongs to no trace
	Above     uint64    // OpCommand: what it writes is stamped above this time, which another replica holds
	Hasty     bool      // fail instead of waiting for hints or an election, since another replica can serve it
	Exact     bool      // OpCommand, OpRead: planned for the partition's leader

	// KeyOverloaded is set by the vnode before it answers Overload, if calls like this one overload their own key.
	KeyOverloaded bool
	// BetweenCommands is set by the vnode on an OpRead that may not run beside them.
	BetweenCommands bool

	// FromConnection has no effect.
	FromConnection bool

	// Ahead is set by the vnode before it calls Spread, if the effect's stamps are ahead of its
	// clock because they follow a newer one: a record's, or one from before a restart.
	Ahead bool
	// Reserve is set together with Ahead, if the effect may be stored on a full disk.
	Reserve bool
	// Written is set together with Ahead.
	Written Written
	// Spreader, if set on an OpCommand, gets its effect.
	Spreader Spreader
	// Replier gets the reply, exactly once, from any goroutine, possibly before Dispatch returns.
	Replier

	ticket *waiting.Ticket // nil if it has none
}

// upkeep is the ticket of the requests that have none.
var upkeep waiting.Ticket

// Ticket returns what the queues know of r. It must not be changed, since requests share tickets. The vnode makes one for
// an OpCommand or an OpRead that has none.
func (r *Request) Ticket() *waiting.Ticket {
	if r.ticket == nil {
		return &upkeep
	}
	return r.ticket
}

// SetTicket gives r a ticket.
func (r *Request) SetTicket(t *waiting.Ticket) { r.ticket = t }

// Replier takes the reply to a request. It must not block. epoch is that of the answering
// node's ring, for Moved, Stale and Behind. body is the callee's: the reply if code is OK, the
// encoded newer Stamp if Superseded, else the message for people. For a command, OK means
// durable where it ran.
type Replier interface {
	Reply(code Code, epoch uint64, body []byte)
}

// ReplyFunc is a function as a Replier.
type ReplyFunc func(code Code, epoch uint64, body []byte)

// Reply implements Replier.
func (f ReplyFunc) Reply(code Code, epoch uint64, body []byte) { f(code, epoch, body) }

// Spreader brings a command's effect to the other replicas.
type Spreader interface {
	// Spread is called at most once, after the command has run and before it is answered: with the
	// effect to be merged by the other replicas, and the command's reply. Usually the writes are not
	// durable yet. It is not called for a command without writes, and must not block. The bytes are
	// the callee's.
	Spread(effect, reply []byte)
}

// SpreadFunc is a function as a Spreader.
type SpreadFunc func(effect, reply []byte)

// Spread implements Spreader.
func (f SpreadFunc) Spread(effect, reply []byte) { f(effect, reply) }

// Written is what a command has written.
type Written interface {
	// Retract is called at most once, from any goroutine, when the other replicas reject the stamps
	// of the writes. The local copy restamps them just above what they replaced, so that they hide
	// no write made elsewhere. It does not block.
	Retract()
}

// Caller is whoever waits for a command.
type Caller interface {
	// Forsaken reports whether a blind command is abandoned and must not run, because it and newer
	// commands may have run elsewhere. The vnode asks after stamping the writes, so a later stall
	// cannot give them a newer stamp. A command of WhileLeading for its own vnode is abandoned when
	// that call ends, and the vnode asks before it runs one.
	Forsaken() bool
}

// ServiceInfo is what routing must know of a registered service.
type ServiceInfo struct {
	Name     string
	N        int  // replicas wanted, at least 1; a partition may have fewer slots
	Resolves bool // it can merge the replies of several replicas: R > 1 makes sense
	// NamesMethods says that the body of each call begins with the name of a method.
	NamesMethods bool
	Blind        func(body []byte) bool
	// Ends reports whether a command only ends a transaction. It is nil if none does.
	Ends func(body []byte) bool
	// Exact reports whether requests to a bucket go to the partition's leader. It is nil if none do.
	Exact func(bucket string) bool
	// MergeItems makes one item of two versions that replicas have emitted under one key
	// in answer to the coverage query body; nil if the newest stamp wins. The result may
	// share the memory of both.
	MergeItems func(body []byte, a, b *Item) (Item, error)
	// MergeFold merges two replicas' versions of a record in an OpFold, as MergeItems does for items.
	MergeFold func(body []byte, a, b *Item) (Item, error)
	// Prune reports whether the coverage query body need not ask a partition; nil if it asks all.
	Prune func(body []byte, partition uint16) bool
}

// IsExact reports whether requests to bucket go to the partition's leader.
func (s *ServiceInfo) IsExact(bucket string) bool {
	return s.N > 1 && s.Exact != nil && s.Exact(bucket)
}

// CoverCall asks one vnode for its part of a coverage query, or of a fold. It is the body of
// an OpCover or OpFold on a stream connection, after the header's service, partition, gen.
//
//	u8 len, for | uvarint len, after | rest: body
type CoverCall struct {
	Service   uint32 // from the header
	Partition uint16
	Gen       uint64
	Epoch     uint64
	Fold      bool   // the operation is OpFold
	For       string // if set: the part that is kept as hints for this node, instead of the slot's own
	After     []byte // resume after this item key; nil from the start
	Body      []byte // the service's own
}

// AppendCoverCall appends the body of c to dst.
func AppendCoverCall(dst []byte, c *CoverCall) []byte {
	dst = append(dst, byte(len(c.For)))
	dst = append(dst, c.For...)
	dst = AppendBytes(dst, c.After)
	return append(dst, c.Body...)
}

// ParseCoverCall reads a CoverCall from a request's header and body, whose memory it shares.
func ParseCoverCall(h *Header, b []byte) (CoverCall, error) {
	c := CoverCall{Service: h.Service, Partition: h.Partition, Gen: h.Gen, Epoch: h.Epoch, Fold: h.Op == OpFold}
	if len(b) < 1 || len(b) < 1+int(b[0]) {
		return c, ErrBody
	}
	n := int(b[0])
	c.For = string(b[1 : 1+n])
	b = b[1+n:]
	after, rest, ok := CutBytes(b)
	if !ok {
		return c, ErrBody
	}
	if len(after) > 0 {
		c.After = after
	}
	c.Body = rest
	return c, nil
}

// Stamp orders the versions of one record: a hybrid logical clock's time, the
// node that issued it, the write's id. Time is milliseconds since 1970 shifted
// left by 16, plus a counter (Kulkarni et al., "Logical Physical Clocks", 2014).
//
// In the stamp of a key's state in an exact or typed service, the lower half of Node says whether a named bucket has
// written it. If one has, the ID that the service sees differs for each write, but is not that of the call: a retry
// that writes again gets another.
type Stamp struct {
	Time uint64
	Node uint64 // the NodeID's 64 bits
	ID   uint64 // the write's id; the same in every retry of it
}

// StampTime is t as a Stamp's Time. Times before 1970 are 1970.
func StampTime(t time.Time) uint64 {
	ms := t.UnixMilli()
	if ms < 0 {
		return 0
	}
	return uint64(ms)<<16 | uint64(t.Nanosecond()%1e6)<<16/1e6
}

// StampSpan is d as a difference of such times, in whole milliseconds.
func StampSpan(d time.Duration) uint64 { return uint64(d.Milliseconds()) << 16 }

// StampSize is the length of an encoded Stamp in bytes.
const StampSize = 24

// Compare is negative if s is older than t, positive if newer.
func (s Stamp) Compare(t Stamp) int {
	return cmp.Or(cmp.Compare(s.Time, t.Time), cmp.Compare(s.Node, t.Node), cmp.Compare(s.ID, t.ID))
}

// IsZero reports whether s is no stamp at all.
func (s Stamp) IsZero() bool { return s == Stamp{} }

// Append appends the encoding of s to dst: three big-endian integers.
func (s Stamp) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, s.Time)
	dst = binary.BigEndian.AppendUint64(dst, s.Node)
	return binary.BigEndian.AppendUint64(dst, s.ID)
}

// ParseStamp reads a Stamp from the first StampSize bytes of b.
func ParseStamp(b []byte) (Stamp, error) {
	if len(b) < StampSize {
		return Stamp{}, ErrBody
	}
	return Stamp{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:]), binary.BigEndian.Uint64(b[16:])}, nil
}

// Item is one piece of a coverage answer. Its slices are valid only during the
// call that hands it over.
type Item struct {
	Key     []byte
	Stamp   Stamp // of the record it was made from
	Deleted bool  // made from a tombstone: outweighs older items of its key, and is not delivered
	Value   []byte
}

// AppendItem appends the encoding of it to dst; a chunk's body is a sequence of them.
//
//	uvarint len, key | stamp | u8 deleted | uvarint len, value
func AppendItem(dst []byte, it *Item) []byte {
	dst = AppendBytes(dst, it.Key)
	dst = it.Stamp.Append(dst)
	deleted := byte(0)
	if it.Deleted {
		deleted = 1
	}
	return AppendBytes(append(dst, deleted), it.Value)
}

// CutItem reads the first Item of b, sharing its memory, and returns what follows it.
func CutItem(b []byte) (Item, []byte, error) {
	key, b, ok := CutBytes(b)
	if !ok || len(b) < StampSize+1 {
		return Item{}, nil, ErrBody
	}
	it := Item{Key: key, Deleted: b[StampSize] != 0}
	it.Stamp, _ = ParseStamp(b)
	if it.Value, b, ok = CutBytes(b[StampSize+1:]); !ok {
		return Item{}, nil, ErrBody
	}
	return it, b, nil
}

// A client's coverage query is an OpCover whose body is a CoverRequest. It is answered by any
// number of chunks, each with a CoverPart and a sequence of Items (see AppendItem), and then a
// reply: if its code is OK, its body is a CoverEnd as JSON.

// CoverRequest is the body of an OpCover on a client's connection.
//
//	u8 r | rest: body
type CoverRequest struct {
	R    Quorum // slots of each partition to read; by default enough to see every majority write
	Body []byte // the service's own
}

// AppendCoverRequest appends the encoding of c to dst.
func AppendCoverRequest(dst []byte, c *CoverRequest) []byte {
	return append(append(dst, byte(c.R)), c.Body...)
}

// ParseCoverRequest reads a CoverRequest; its Body shares b's memory.
func ParseCoverRequest(b []byte) (CoverRequest, error) {
	if len(b) < 1 {
		return CoverRequest{}, ErrBody
	}
	return CoverRequest{R: Quorum(b[0]), Body: b[1:]}, nil
}

// CoverPart says of a chunk's items which partition they lie in and which node
// they came from.
//
//	u16 partition | u8 len, node
type CoverPart struct {
	Partition uint16
	Node      string
}

// AppendCoverPart appends the encoding of p to dst.
func AppendCoverPart(dst []byte, p *CoverPart) []byte {
	dst = binary.BigEndian.AppendUint16(dst, p.Partition)
	dst = append(dst, byte(len(p.Node)))
	return append(dst, p.Node...)
}

// CutCoverPart reads the CoverPart of a chunk and returns its items.
func CutCoverPart(b []byte) (CoverPart, []byte, error) {
	if len(b) < 3 || len(b) < 3+int(b[2]) {
		return CoverPart{}, nil, ErrBody
	}
	n := int(b[2])
	return CoverPart{binary.BigEndian.Uint16(b), string(b[3 : 3+n])}, b[3+n:], nil
}

// CoverEnd says how a coverage query ended.
type CoverEnd struct {
	Complete bool     `json:"complete"`
	Missing  []uint16 `json:"missing"`           // partitions of which items may be missing, in order
	Reduced  bool     `json:"reduced,omitempty"` // too few slots were read to see every write
	Cause    string   `json:"cause,omitempty"`   // why one of the missing partitions could not be read
}

// HintStore names the hints that a node keeps for another node's slot of a partition.
//
//	u16 partition | u8 len, for
type HintStore struct {
	Partition uint16
	For       string // the node whose slot it is
}

// AppendHintStore appends the encoding of h to dst; an answer's body is a sequence of them.
func AppendHintStore(dst []byte, h *HintStore) []byte {
	return AppendCoverPart(dst, &CoverPart{Partition: h.Partition, Node: h.For}) // the same shape
}

// ParseHintStores reads a sequence of HintStores.
func ParseHintStores(b []byte) ([]HintStore, error) {
	var all []HintStore
	for len(b) > 0 {
		part, rest, err := CutCoverPart(b)
		if err != nil {
			return nil, err
		}
		all = append(all, HintStore{part.Partition, part.Node})
		b = rest
	}
	return all, nil
}

// BatchedCall is one of the calls in the body of a Call with the flag CallBatch. The reply to that
// has a BatchedReply for each, in order. A long reply to queries may end early.
//
//	u16 partition | uvarint len, key | uvarint len, body
type BatchedCall struct {
	Partition uint16
	Key, Body []byte
}

// Append appends the encoding of c to dst.
func (c *BatchedCall) Append(dst []byte) []byte {
	return AppendBytes(AppendBytes(binary.BigEndian.AppendUint16(dst, c.Partition), c.Key), c.Body)
}

// Cut reads c from the start of b, whose memory it shares.
func (c *BatchedCall) Cut(b []byte) (rest []byte, ok bool) {
	if len(b) < 2 {
		return nil, false
	}
	c.Partition = binary.BigEndian.Uint16(b)
	c.Key, rest, _ = CutBytes(b[2:])
	c.Body, rest, ok = CutBytes(rest)
	return rest, ok
}

// BatchedReply is the reply to a BatchedCall.
//
//	u8 code | uvarint len, body
type BatchedReply struct {
	Code Code
	Body []byte
}

// Append appends the encoding of r to dst.
func (r *BatchedReply) Append(dst []byte) []byte {
	return AppendBytes(append(dst, byte(r.Code)), r.Body)
}

// Cut reads r from the start of b, whose memory it shares.
func (r *BatchedReply) Cut(b []byte) (rest []byte, ok bool) {
	if len(b) == 0 {
		return nil, false
	}
	r.Code = Code(b[0])
	r.Body, rest, ok = CutBytes(b[1:])
	return rest, ok
}

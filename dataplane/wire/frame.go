package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"time"
)

// Version is the protocol's version, in every header.
const Version = 1

// HeaderSize is the fixed length of an encoded Header in bytes.
const HeaderSize = 64

// MaxBody is the longest body that a reader accepts unless told otherwise: a
// value of 8 MiB, a key of 64 KiB and room for their wrapping.
const MaxBody = 9 << 20

// The first byte on a fresh connection says what it is for. A hello follows.
const (
	ConnRaft    byte = 'R' // raft's own stream, between voters
	ConnPeer    byte = 'P' // requests between nodes of one cluster, multiplexed
	ConnStream  byte = 'S' // one bulk conversation at a time between nodes: handoff, coverage
	ConnClient  byte = 'C' // requests of a client, multiplexed
	ConnStrange byte = 'J' // requests of a node that is no member yet: introduce, join
	ConnEnroll  byte = 'E' // one request without a hello, in TLS: a join token for a certificate
)

// Kind is the role of a frame in its conversation.
type Kind uint8

// The kinds.
const (
	KindRequest Kind = 1
	KindReply   Kind = 2
	KindChunk   Kind = 3 // one piece of a stream; more follow
	KindHello   Kind = 4 // first frame in each direction; JSON body, see Hello
	KindBatch   Kind = 5 // several short frames in one; see CapBatch
)

// Flags modify an operation.
type Flags uint8

// The flags.
const (
	FlagFallback Flags = 1 << 0 // asked as a fallback for the node named in the body's For
	FlagFresh    Flags = 1 << 1 // an effect of a new write: may be answered Superseded
	FlagDigest   Flags = 1 << 1 // with OpRead: a digest precedes the call, and a matching reply is omitted
	FlagBusy     Flags = 1 << 1 // handoff chunk: the sender has client load, so the receiver should throttle too
	FlagNoHop    Flags = 1 << 2 // the receiver must coordinate itself, not pass it on
	FlagLast     Flags = 1 << 3 // this chunk is the stream's last
	FlagCounts   Flags = 1 << 3 // of an effect with FlagFallback: a quorum may count it
	FlagHeld     Flags = 1 << 4 // a fallback may hold hints for the slot; the owner must check before it answers
	FlagAhead    Flags = 1 << 6 // with FlagFresh: the stamps follow an existing record that is ahead of the clock
	FlagRecords  Flags = 1 << 5 // with OpRead: answer with the records that the query reads, as an effect
	FlagReserve  Flags = 1 << 5 // with OpEffect or OpConsensus: store it even if the disk is full
	FlagSealed   Flags = 1 << 7 // handoff chunk sent while writes are paused; exempt from rate limits

	FlagUnreached Flags = 1 << 7 // reply to a peer: its sender cannot connect to that peer
)

// Header precedes every body. It is drawn here as it lies in the 64 bytes, all
// integers big endian.
//
//	 0 version u8 | 1 kind u8 | 2 op u8 | 3 code u8 | 4 body length u32
//	 8 id u64                    (16 bytes)
//	16 cluster u32 | 20 service u32
//	24 partition u16 | 26 slot u8 | 27 flags u8 | 28 timeout ms u32   (32 bytes)
//	32 gen u64
//	40 epoch u64
//	48 sent ms u32 | 52 trailer u8 | 53 state u16 | 55 reserved, zero (5 bytes)
//	60 CRC-32C of bytes 0 to 59 and the body
//
// trailer is the number of bytes at the end of the body that hold a Trace. It is 0 unless the
// receiver announced CapTrace. Receivers skip any bytes after the Trace. state is the length of the
// trace's State, which precedes the trailer. It is 0 unless the receiver announced "trace-state".
type Header struct {
	Kind      Kind
	Op        Op
	Code      Code // of a reply
	ID        uint64
	Cluster   uint32 // ClusterCheck of the cluster id; 0 on ConnStrange
	Service   uint32 // ServiceID of the service's name; 0 for none
	Partition uint16
	Slot      uint8
	Flags     Flags
	TimeoutMS uint32 // what is left of the deadline; 0 for none
	Gen       uint64 // of the partition, in the sender's ring
	Epoch     uint64 // of the sender's ring
	Sent      uint32 // of a request: when it was queued, on the sender's monotonic clock; 0 if unknown
	Trace     *Trace // of a request that is traced; nil for the others
}

// Frame is a header with its body.
type Frame struct {
	Header
	Body []byte
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Errors of a stream that can no longer be trusted; the connection must close.
var (
	ErrVersion  = errors.New("frame of an unknown version")
	ErrTooLong  = errors.New("frame longer than allowed")
	ErrChecksum = errors.New("frame checksum does not match")
	ErrTrailer  = errors.New("frame trailer longer than its body")
)

// AppendFrame appends the encoding of h and body to dst.
func AppendFrame(dst []byte, h *Header, body []byte) []byte {
	dst = slices.Grow(dst, HeaderSize+len(body)+TraceSize)
	dst = append(appendHeader(dst, h, body), body...)
	if h.Trace != nil {
		dst = appendTrace(dst, h.Trace)
	}
	return dst
}

// appendHeader appends what precedes body. The trace, if there is one, must follow that.
func appendHeader(dst []byte, h *Header, body []byte) []byte {
	var sizes traceSizes
	if h.Trace != nil {
		sizes = traceSizes{state: len(fitState(h.Trace.State)), trailer: TraceSize}
	}
	start := len(dst)
	dst = slices.Grow(dst, HeaderSize)[:start+HeaderSize]
	b := (*[HeaderSize]byte)(dst[start:])
	*b = [HeaderSize]byte{0: Version, 1: byte(h.Kind), 2: byte(h.Op), 3: byte(h.Code)}
	be := binary.BigEndian
	be.PutUint32(b[4:], uint32(len(body)+sizes.state+sizes.trailer))
	be.PutUint64(b[8:], h.ID)
	be.PutUint32(b[16:], h.Cluster)
	be.PutUint32(b[20:], h.Service)
	be.PutUint16(b[24:], h.Partition)
	b[26] = h.Slot
	b[27] = byte(h.Flags)
	be.PutUint32(b[28:], h.TimeoutMS)
	be.PutUint64(b[32:], h.Gen)
	be.PutUint64(b[40:], h.Epoch)
	be.PutUint32(b[48:], h.Sent)
	b[52] = byte(sizes.trailer)
	be.PutUint16(b[53:], uint16(sizes.state))
	sum := crc32.Update(crc32.Checksum(b[:60], castagnoli), castagnoli, body)
	if h.Trace != nil {
		var t [TraceSize]byte
		sum = crc32.Update(sum, castagnoli, appendTrace(t[:0], h.Trace))
	}
	be.PutUint32(b[60:], sum)
	return dst
}

// ReadFrame reads one frame. Its body is freshly allocated and at most maxBody
// long; the length is checked before anything is allocated.
func ReadFrame(r io.Reader, maxBody int) (Frame, error) {
	var buf [HeaderSize]byte
	if _, err := io.ReadFull(r, buf[:]); err != nil {
		return Frame{}, err
	}
	var f Frame
	n, err := f.parse(&buf, maxBody)
	if err != nil {
		return Frame{}, err
	}
	if n > 0 {
		f.Body = make([]byte, n)
		if _, err := io.ReadFull(r, f.Body); err != nil {
			return Frame{}, noEOF(err)
		}
	}
	sum := crc32.Update(crc32.Checksum(buf[:60], castagnoli), castagnoli, f.Body)
	if sum != binary.BigEndian.Uint32(buf[60:]) {
		return Frame{}, ErrChecksum
	}
	return f, f.parseTrace(traceSizesOf(buf[:]))
}

// parse reads the header's fields and returns the body's length.
func (h *Header) parse(b *[HeaderSize]byte, maxBody int) (int, error) {
	if b[0] != Version {
		return 0, fmt.Errorf("%w: %d", ErrVersion, b[0])
	}
	n := binary.BigEndian.Uint32(b[4:])
	sizes := traceSizesOf(b[:])
	if int64(n) > int64(maxBody)+int64(sizes.state+sizes.trailer) {
		return 0, fmt.Errorf("%w: %d bytes of at most %d", ErrTooLong, n, maxBody)
	}
	h.Kind = Kind(b[1])
	h.Op = Op(b[2])
	h.Code = Code(b[3])
	h.ID = binary.BigEndian.Uint64(b[8:])
	h.Cluster = binary.BigEndian.Uint32(b[16:])
	h.Service = binary.BigEndian.Uint32(b[20:])
	h.Partition = binary.BigEndian.Uint16(b[24:])
	h.Slot = b[26]
	h.Flags = Flags(b[27])
	h.TimeoutMS = binary.BigEndian.Uint32(b[28:])
	h.Gen = binary.BigEndian.Uint64(b[32:])
	h.Epoch = binary.BigEndian.Uint64(b[40:])
	h.Sent = binary.BigEndian.Uint32(b[48:])
	return int(n), nil
}

// noEOF turns the end of the stream inside a frame into io.ErrUnexpectedEOF.
func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// Timeout is the header's time limit as a duration; 0 for none.
func (h *Header) Timeout() time.Duration { return time.Duration(h.TimeoutMS) * time.Millisecond }

// SetTimeout rounds d up to a whole millisecond; d <= 0 means that the deadline
// has passed and becomes 1 ms.
func (h *Header) SetTimeout(d time.Duration) {
	ms := int64((d + time.Millisecond - 1) / time.Millisecond)
	h.TimeoutMS = uint32(min(max(ms, 1), 1<<32-1))
}

// SentAt makes d, the time since the sender's clock began, the header's Sent. It wraps
// around after 49 days, which does no harm: only differences count.
func SentAt(d time.Duration) uint32 { return uint32(max(d.Milliseconds(), 1)) }

// ClusterCheck is the header's short form of a cluster id: FNV-1a, never 0.
func ClusterCheck(id string) uint32 { return fnv32(id) }

// ServiceID is the header's short form of a service's name: FNV-1a, never 0.
func ServiceID(name string) uint32 { return fnv32(name) }

func fnv32(s string) uint32 {
	h := uint32(2166136261)
	for i := range len(s) {
		h = (h ^ uint32(s[i])) * 16777619
	}
	return max(h, 1)
}

// sharedBody is the length of the shortest body that Share does not copy.
const sharedBody = 8 << 10

// Queue is frames that wait to be written to one connection. It belongs to one goroutine
// at a time.
//
// Frames are stored as pieces: runs of bytes copied into the queue's buffer, interleaved with
// long bodies that are not copied.
type Queue struct {
	Batches bool // the receiver supports CapBatch
	Copies  bool // Share copies long bodies too

	pieces [][]byte // finished pieces, in order
	first  int      // index of the first unwritten piece
	short  []byte   // buffer of copied bytes; pieces point into it, or into its earlier allocations
	listed int      // how much of short is already in pieces
	last   batch
	size   int
}

// Len is how many bytes there are to be written.
func (q *Queue) Len() int { return q.size }

// Append adds a frame. It copies body.
func (q *Queue) Append(h *Header, body []byte) {
	before := len(q.short)
	if !q.join(h, body) {
		q.seal()
		q.short = AppendFrame(q.short, h, body)
	}
	q.size += len(q.short) - before
}

// Share is Append without copying a long body. If it returns true, the body is shared and must
// never be changed, since there is no signal that it was written.
func (q *Queue) Share(h *Header, body []byte) bool {
	if len(body) < sharedBody || q.Copies {
		q.Append(h, body)
		return false
	}
	q.seal()
	before := len(q.short)
	q.short = appendHeader(q.short, h, body)
	q.pieces = append(q.pieces, q.short[q.listed:], body)
	q.listed = len(q.short)
	if h.Trace != nil {
		q.short = appendTrace(q.short, h.Trace)
	}
	q.size += len(q.short) - before + len(body)
	return true
}

// Pieces returns the buffers to write, in order. They are valid until the queue changes.
func (q *Queue) Pieces() [][]byte {
	q.seal()
	if q.listed < len(q.short) {
		q.pieces = append(q.pieces, q.short[q.listed:])
		q.listed = len(q.short)
	}
	return q.pieces[q.first:]
}

// Skip notes that the next n bytes were written.
func (q *Queue) Skip(n int) {
	q.size -= n
	for _, p := range q.Pieces() {
		if n < len(p) {
			q.pieces[q.first] = p[n:]
			return
		}
		n -= len(p)
		q.pieces[q.first] = nil
		q.first++
	}
}

// Reset empties the queue. It keeps its memory to be used again, unless that is more than
// keep bytes.
func (q *Queue) Reset(keep int) {
	clear(q.pieces)
	*q = Queue{Batches: q.Batches, Copies: q.Copies, pieces: q.pieces[:0], short: q.short[:0]}
	if cap(q.short) > keep {
		q.short = nil
	}
}

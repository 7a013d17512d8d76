package wire

import (
	"encoding/binary"
	"errors"
	"math"
)

// CapBatch in a Hello's Caps says that the speaker reads batches. To others none is sent.
const CapBatch = "batch"

const (
	shortHeader = 24

	shortBody = slabBody // the longest body in a batch
	batchSize = slabSize // a batch that has as many bytes takes no more frames
	maxBatch  = batchSize + shortHeader + shortBody
)

// ErrBatch says that the frames in a batch do not fill its body.
var ErrBatch = errors.New("batch of frames does not parse")

// batch is a frame of at most 8,728 bytes that holds several short frames. They share its checksum and its
// header's cluster, service and epoch; its op field holds their kind. Each one is:
//
//	 0 op u8 | 1 code u8 | 2 flags u8 | 3 slot u8
//	 4 partition u16 | 6 body length u16
//	 8 id, less that of the header, i32
//	12 sent ms u32 | 16 timeout ms u32 | 20 gen u32
//	24 body
//
// A value of this type is the last batch of a Queue, which can still grow.
type batch struct {
	open bool
	at   int // the offset of the batch's header in Queue.short
	head Header
}

// joins reports whether h and body fit into a batch that begins with a frame of first.
func (h *Header) joins(first *Header, body []byte) bool {
	id := int64(h.ID - first.ID)
	return h.Kind == first.Kind && h.Cluster == first.Cluster && h.Service == first.Service && h.Epoch == first.Epoch &&
		h.Trace == nil && len(body) <= shortBody && h.Gen <= math.MaxUint32 && id == int64(int32(id))
}

// join adds a short frame to the batch at the end of the queue, or to a new one; false if
// it must have a frame of its own.
func (q *Queue) join(h *Header, body []byte) bool {
	if !q.Batches || !h.joins(h, body) || h.Kind != KindRequest && h.Kind != KindReply {
		return false
	}
	if b := &q.last; !b.open || len(q.short)-b.at >= batchSize || !h.joins(&b.head, body) {
		q.seal()
		*b = batch{open: true, at: len(q.short), head: *h}
		q.short = append(q.short, make([]byte, HeaderSize)...)
	}
	be := binary.BigEndian
	dst := append(q.short, byte(h.Op), byte(h.Code), byte(h.Flags), h.Slot)
	dst = be.AppendUint16(dst, h.Partition)
	dst = be.AppendUint16(dst, uint16(len(body)))
	dst = be.AppendUint32(dst, uint32(h.ID-q.last.head.ID))
	dst = be.AppendUint32(dst, h.Sent)
	dst = be.AppendUint32(dst, h.TimeoutMS)
	dst = be.AppendUint32(dst, uint32(h.Gen))
	q.short = append(dst, body...)
	return true
}

// seal closes the open batch, if any, and fills in its header.
func (q *Queue) seal() {
	b := &q.last
	if !b.open {
		return
	}
	b.open = false
	h := Header{Kind: KindBatch, Op: Op(b.head.Kind), ID: b.head.ID, Cluster: b.head.Cluster, Service: b.head.Service, Epoch: b.head.Epoch}
	body := q.short[b.at+HeaderSize:]
	appendHeader(q.short[b.at:b.at], &h, body)
}

// parseShort takes the first frame off b, the rest of the body of a batch with the header h. Its body
// shares b's memory.
func parseShort(h *Header, b []byte) (f Frame, rest []byte, err error) {
	if len(b) < shortHeader {
		return f, nil, ErrBatch
	}
	be := binary.BigEndian
	end := shortHeader + int(be.Uint16(b[6:]))
	if len(b) < end {
		return f, nil, ErrBatch
	}
	f.Header = Header{
		Kind: Kind(h.Op), Cluster: h.Cluster, Service: h.Service, Epoch: h.Epoch,
		Op: Op(b[0]), Code: Code(b[1]), Flags: Flags(b[2]), Slot: b[3], Partition: be.Uint16(b[4:]),
		ID: h.ID + uint64(int32(be.Uint32(b[8:]))), Sent: be.Uint32(b[12:]), TimeoutMS: be.Uint32(b[16:]), Gen: uint64(be.Uint32(b[20:])),
	}
	if end > shortHeader {
		f.Body = b[shortHeader:end:end]
	}
	rest = b[end:]
	if len(rest) == 0 {
		rest = nil // an empty slice would pin the batch's memory
	}
	return f, rest, nil
}

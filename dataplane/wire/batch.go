package wire

import (
	"encoding/binary"
	"errors"
)

// CapBatch in a Hello's Caps says that the speaker reads batches. Only older versions send them.
const CapBatch = "batch"

const (
	shortHeader = 24
	maxBatch    = 8<<10 + shortHeader + 512 // a sender begins no frame after 8 KiB, and none with a longer body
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
// A value of this type has the frames that a Reader has not returned yet.
type batch struct{ Frame }

// next takes the first frame off the batch. Its body shares the batch's memory.
func (h *batch) next() (f Frame, err error) {
	b := h.Body
	if len(b) < shortHeader {
		return f, ErrBatch
	}
	be := binary.BigEndian
	end := shortHeader + int(be.Uint16(b[6:]))
	if len(b) < end {
		return f, ErrBatch
	}
	f.Header = Header{
		Kind: Kind(h.Op), Cluster: h.Cluster, Service: h.Service, Epoch: h.Epoch,
		Op: Op(b[0]), Code: Code(b[1]), Flags: Flags(b[2]), Slot: b[3], Partition: be.Uint16(b[4:]),
		ID: h.ID + uint64(int32(be.Uint32(b[8:]))), Sent: be.Uint32(b[12:]), TimeoutMS: be.Uint32(b[16:]), Gen: uint64(be.Uint32(b[20:])),
	}
	if end > shortHeader {
		f.Body = b[shortHeader:end:end]
	}
	if h.Body = b[end:]; len(h.Body) == 0 {
		h.Body = nil // an empty slice would pin the batch's memory
	}
	return f, nil
}

package wire

import "encoding/binary"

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

package wire

// sharedBody is the length of the shortest body that Share does not copy.
const sharedBody = 8 << 10

// Queue is frames that wait to be written to one connection. It belongs to one goroutine
// at a time.
//
// Frames are stored as pieces: runs of bytes copied into the queue's buffer, interleaved with
// long bodies that are not copied.
type Queue struct {
	Batches bool // has no effect: each frame is written by itself
	Copies  bool // Share copies long bodies too

	pieces [][]byte // finished pieces, in order
	first  int      // index of the first unwritten piece
	short  []byte   // buffer of copied bytes; pieces point into it, or into its earlier allocations
	cut    int      // how much of short is already in pieces
	size   int
}

// Len is how many bytes there are to be written.
func (q *Queue) Len() int { return q.size }

// Append adds a frame. It copies body.
func (q *Queue) Append(h *Header, body []byte) {
	before := len(q.short)
	q.short = AppendFrame(q.short, h, body)
	q.size += len(q.short) - before
}

// Share is Append without copying a long body. If it returns true, the body is shared and must
// never be changed, since there is no signal that it was written.
func (q *Queue) Share(h *Header, body []byte) bool {
	if len(body) < sharedBody || q.Copies {
		q.Append(h, body)
		return false
	}
	before := len(q.short)
	q.short = appendHeader(q.short, h, body)
	q.pieces = append(q.pieces, q.short[q.cut:], body)
	q.cut = len(q.short)
	if h.Trace != nil {
		q.short = appendTrace(q.short, h.Trace)
	}
	q.size += len(q.short) - before + len(body)
	return true
}

// Pieces returns the buffers to write, in order. They are valid until the queue changes.
func (q *Queue) Pieces() [][]byte {
	if q.cut < len(q.short) {
		q.pieces = append(q.pieces, q.short[q.cut:])
		q.cut = len(q.short)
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

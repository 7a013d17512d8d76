package wire

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
)

// eagerBody is the most that is allocated for a body before its bytes arrive, unless the sender
// has already sent a longer one. Beyond it the buffer grows with the data, so that a forged
// length cannot force a large allocation.
const eagerBody = 256 << 10

// LongBody is the length past which a body's memory is taken from a [Budget].
const LongBody = 64 << 10

// Budget bounds the memory of long messages. What Take grants is to be given back.
type Budget interface {
	Take(n int) bool
	Give(n int)
}

// noBudget grants everything.
type noBudget struct{}

func (noBudget) Take(int) bool { return true }
func (noBudget) Give(int)      {}

// Sizes of a Reader's memory. It starts small, since many connections carry one short question.
const (
	firstSize  = 1 << 10 // of the buffer and of the slab
	readBuffer = 64 << 10
	slabSize   = 8 << 10 // short bodies share memory, so that an allocation serves many
	slabBody   = 512     // the longest body that shares a slab
)

// Reader reads the frames of one connection, as many as one system call brings. One
// goroutine at a time may use it.
type Reader struct {
	r        io.Reader
	maxBody  int
	eager    int // eagerBody, or the longest body so far
	buf      []byte
	from, to int    // buf[from:to] is read but not consumed
	slab     []byte // what is left for short bodies
	nextSlab int    // the size of the next slab to allocate
	batch    Frame  // the unconsumed rest of the current batch

	budget  Budget
	long    bool // a long body is being read
	held    int  // bytes charged to budget for the last frame
	refused bool // the last frame's body was skipped for lack of memory
}

// NewReader reads from r frames whose bodies are at most maxBody bytes long. It buffers.
func NewReader(r io.Reader, maxBody int) *Reader {
	return &Reader{r: r, maxBody: maxBody, eager: eagerBody, buf: make([]byte, firstSize), nextSlab: firstSize, budget: noBudget{}}
}

// Limit charges long bodies to b. Held must then be called after each Read.
func (r *Reader) Limit(b Budget) { r.budget = b }

// Held returns the bytes charged for the frame just read, which the caller must give back. ok is
// false if the budget had no room and the body was skipped.
func (r *Reader) Held() (n int, ok bool) { return r.held, !r.refused }

// Long reports whether Read is in the middle of a long body.
func (r *Reader) Long() bool { return r.long }

// Ready reports whether Read has a whole frame without reading more.
func (r *Reader) Ready() bool {
	if len(r.batch.Body) > 0 {
		return true
	}
	have := r.to - r.from
	return have >= HeaderSize && int64(have-HeaderSize) >= int64(binary.BigEndian.Uint32(r.buf[r.from+4:]))
}

// Read is ReadFrame. After an error the stream can no longer be trusted; io.EOF
// says that it ended between two frames.
func (r *Reader) Read() (Frame, error) {
	if len(r.batch.Body) > 0 {
		return r.short()
	}
	var f Frame
	if err := r.fill(HeaderSize); err != nil {
		return f, err
	}
	header := (*[HeaderSize]byte)(r.buf[r.from:])
	n, err := f.parse(header, r.maxBody)
	if err == nil && f.Kind == KindBatch && n > maxBatch {
		err = fmt.Errorf("%w: a batch of %d bytes", ErrTooLong, n) // a short frame would pin the whole batch
	}
	if err != nil {
		return Frame{}, err
	}
	sizes := traceSizesOf(header[:])
	check := binary.BigEndian.Uint32(header[60:])
	sum := crc32.Checksum(header[:60], castagnoli)
	r.from += HeaderSize
	r.held = 0
	r.refused = false
	if f.Body, sum, err = r.body(n, sum); err != nil {
		return Frame{}, noEOF(err)
	}
	if crc32.Update(sum, castagnoli, f.Body) != check {
		r.budget.Give(r.held)
		return Frame{}, ErrChecksum
	}
	if r.refused {
		return f, nil
	}
	r.eager = max(r.eager, n)
	if f.Kind == KindBatch {
		r.batch = f
		return r.short()
	}
	return f, f.parseTrace(sizes)
}

// short hands out the next frame of the batch.
func (r *Reader) short() (f Frame, err error) {
	f, r.batch.Body, err = parseShort(&r.batch.Header, r.batch.Body)
	return f, err
}

// fill reads until n bytes are buffered; they must fit in buf.
func (r *Reader) fill(n int) error {
	for r.to-r.from < n {
		unread := r.buf[r.from:r.to]
		switch {
		case r.to == len(r.buf) && len(r.buf) < readBuffer: // the last read may have had more to give
			r.buf = make([]byte, 4*len(r.buf))
			fallthrough
		case len(unread) == 0, len(r.buf)-r.from < n:
			r.from = 0
			r.to = copy(r.buf, unread)
		}
		m, err := r.r.Read(r.buf[r.to:])
		r.to += m
		if err != nil && r.to-r.from < n {
			if r.to > r.from {
				return noEOF(err)
			}
			return err
		}
	}
	return nil
}

// body returns a copy of the next n bytes; nil if n is 0 or the budget refuses them. Only
// refused bytes are added to the checksum sum.
func (r *Reader) body(n int, sum uint32) ([]byte, uint32, error) {
	if n > slabBody {
		there := r.buf[r.from:min(r.from+n, r.to)]
		r.from += len(there)
		r.long = n > LongBody
		defer func() { r.long = false }()
		return r.longBody(there, n, sum)
	}
	if n == 0 {
		return nil, sum, nil
	}
	if err := r.fill(n); err != nil {
		return nil, sum, err
	}
	if len(r.slab) < n {
		r.slab = make([]byte, r.nextSlab)
		r.nextSlab = min(2*r.nextSlab, slabSize)
	}
	body := r.slab[:n:n]
	r.slab = r.slab[n:]
	copy(body, r.buf[r.from:])
	r.from += n
	return body, sum, nil
}

// longBody reads a body of n bytes that begins with the buffered bytes there. It allocates
// r.eager bytes at once, and the rest as data arrives. Either r's buffer is used up, or there is
// the whole body.
func (r *Reader) longBody(there []byte, n int, sum uint32) ([]byte, uint32, error) {
	var body []byte
	for have, size := 0, max(min(n, r.eager), len(there)); ; size = min(n, 2*have) {
		if n > LongBody && !r.take(size-have) {
			sum = crc32.Update(sum, castagnoli, body)
			if have == 0 {
				sum = crc32.Update(sum, castagnoli, there)
				have = len(there)
			}
			sum, err := r.skip(n-have, sum)
			return nil, sum, err
		}
		grown := make([]byte, size)
		if have == 0 {
			have = copy(grown, there)
		} else {
			copy(grown, body)
		}
		body = grown
		if _, err := io.ReadFull(r.r, body[have:]); err != nil {
			r.budget.Give(r.held)
			return nil, sum, err
		}
		have = size
		if have == n {
			return body, sum, nil
		}
	}
}

// take charges n more bytes of the body. If that fails, it releases all of the body's.
func (r *Reader) take(n int) bool {
	if r.budget.Take(n) {
		r.held += n
		return true
	}
	r.budget.Give(r.held)
	r.held = 0
	r.refused = true
	return false
}

// skip discards n bytes, none of them buffered, and adds them to sum.
func (r *Reader) skip(n int, sum uint32) (uint32, error) {
	if len(r.buf) < readBuffer {
		r.buf = make([]byte, readBuffer)
		r.from = 0
		r.to = 0
	}
	for n > 0 {
		m, err := r.r.Read(r.buf[:min(n, len(r.buf))])
		sum = crc32.Update(sum, castagnoli, r.buf[:m])
		n -= m
		if err != nil && n > 0 {
			return sum, noEOF(err)
		}
	}
	return sum, nil
}

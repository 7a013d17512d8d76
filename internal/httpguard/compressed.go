package httpguard

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// maxCodings bounds the memory of one request's decompressors, which take about 50 KiB each.
const maxCodings = 2

// A handler limits only the plain bytes that it reads, but empty members and blocks cost work and yield none. So each
// layer may have only so many bytes more than the plain body has had so far.
const (
	freeOverhead    = 256 << 10 // covers gzip's longest header, and what the layers read ahead
	overheadPerByte = 32        // lets a sender flush, or begin a member, after every byte
	maxOverhead     = 8 << 20   // of that second kind
)

// The Huffman-coded bytes of an inner layer may be tables, which take far longer than content. So beyond freeOverhead they
// must be paid for, by bytes that were sent or by content. A second compression shrinks real coded data much only if the
// content is so regular that the first has shrunk it, too.
const (
	maxCodedPerSent = 4
	plainPerCoded   = 2
)

// Decompressed returns a request whose body is that of r without its Content-Encoding. Nothing is read yet. The length of
// that body is unknown, and may be a thousand times that of r's, so its reader must have a limit.
//
// A body with an unknown coding stays as it was sent, since some clients put a character set into that header. The
// response then lists the known codings in Accept-Encoding. A body that is compressed more than twice is refused.
func Decompressed(w http.ResponseWriter, r *http.Request) *http.Request {
	values := r.Header["Content-Encoding"]
	if len(values) == 0 || !hasBody(r) {
		return r
	}
	var codings []coding // in the order in which the sender has applied them
	for name := range strings.SplitSeq(strings.Join(values, ","), ",") {
		name = strings.ToLower(strings.TrimSpace(name))
		if name == "" || name == "identity" {
			continue
		}
		c, known := knownCodings[name]
		if !known {
			w.Header().Set("Accept-Encoding", "gzip, deflate")
			return r
		}
		codings = append(codings, c)
	}
	if len(codings) > maxCodings {
		codings = codings[len(codings)-maxCodings-1:]
		codings[0] = codings[0].refused()
	}
	r = r.Clone(r.Context())
	r.Header.Del("Content-Encoding")
	if len(codings) == 0 {
		return r
	}
	plain := &plainBody{Closer: r.Body, from: r.Body}
	for _, c := range slices.Backward(codings) {
		d := &decompressor{coding: c, source: source{from: plain.from, plain: plain}}
		plain.from = d
		plain.sent = cmp.Or(plain.sent, &d.source)
	}
	r.Body = plain
	r.ContentLength = -1
	return r
}

// plainBody is the body that the handler reads.
type plainBody struct {
	io.Closer
	from io.Reader
	read int64
	sent *source // the outermost layer
}

func (b *plainBody) Read(p []byte) (int, error) {
	n, err := b.from.Read(p)
	b.read += int64(n)
	return n, err
}

// decompressor undoes one coding. It passes a body on that is not compressed after all, as when a proxy or a middleware
// has decompressed it and left the header.
type decompressor struct {
	coding coding
	source source

	packed *packedReader // reads source; nil before the first Read
	plain  io.Reader
	err    error // has ended the body
}

// source is one compressed layer. It remembers an error of its own, such as a timeout, which says nothing about its format.
type source struct {
	from   io.Reader
	plain  *plainBody
	read   int64
	copied int64 // of those: not Huffman-coded; see packedReader
	err    error
}

// isBloated reports whether the layer has had more bytes than the plain body, or the bytes that were sent, account for.
func (s *source) isBloated() bool {
	overhead := s.read - s.plain.read
	if overhead > freeOverhead+min(s.plain.read*overheadPerByte, maxOverhead) {
		return true
	}
	coded := s.read - s.copied
	return coded > freeOverhead+s.plain.sent.read*maxCodedPerSent+s.plain.read/plainPerCoded
}

func (s *source) Read(p []byte) (int, error) {
	if s.err == nil && s.isBloated() {
		s.err = wire.Errorf(wire.TooLarge, "a layer of the body's Content-Encoding takes %d bytes for %d bytes of content: "+
			"compress the body once, without empty members or blocks", s.read, s.plain.read)
	}
	if s.err != nil {
		return 0, s.err
	}
	n, err := s.from.Read(p)
	s.read += int64(n)
	s.err = err
	return n, err
}

// packedReader buffers a source, and counts its copied bytes. Package flate takes coded bytes by ReadByte, and
// stored blocks by Read.
type packedReader struct {
	*bufio.Reader
	source *source
}

func (r *packedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.source.copied += int64(n)
	return n, err
}

func (d *decompressor) Read(p []byte) (n int, err error) {
	if d.err != nil {
		return 0, d.err
	}
	n, err = d.read(p)
	switch {
	case err == nil:
	case d.source.err != nil && d.source.err != io.EOF:
		d.err = d.source.err
	case err == io.EOF:
		d.err = err
	default:
		d.err = wire.Errorf(wire.BadRequest, "the body cannot be decompressed as its Content-Encoding says: %v", err)
	}
	return n, d.err
}

func (d *decompressor) read(p []byte) (n int, err error) {
	if d.packed == nil {
		d.packed = &packedReader{Reader: bufio.NewReader(&d.source), source: &d.source}
		d.plain = d.packed
		if open := d.coding(d.packed.Reader); open != nil {
			d.plain, err = open(d.packed)
		}
	}
	if err == nil {
		n, err = d.plain.Read(p)
	}
	if err != io.EOF {
		return n, err
	}
	if _, err = d.packed.Peek(1); err == nil {
		err = errors.New("other data follows the compressed data")
	}
	return n, err
}

package httpguard

import (
	"bufio"
	"compress/gzip"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// maxCodings bounds the memory of one request's decompressors, which take about 50 KiB each.
const maxCodings = 2

// coding is a value of Content-Encoding that a node can undo.
type coding struct {
	begins func(first uint16) bool // whether compressed data can begin with these two bytes
	open   func(io.Reader) (io.Reader, error)
}

func codingNamed(name string) (coding, bool) {
	switch name {
	case "gzip", "x-gzip":
		return coding{
			begins: func(first uint16) bool { return first == 0x1f8b },
			open:   func(r io.Reader) (io.Reader, error) { return gzip.NewReader(r) },
		}, true
	case "deflate":
		return coding{
			begins: func(first uint16) bool { return first&0x8f20 == 0x0800 && first%31 == 0 }, // RFC 1950, without a dictionary
			open:   func(r io.Reader) (io.Reader, error) { return zlib.NewReader(r) },
		}, true
	}
	return coding{}, false
}

// Decompressed returns a request whose body is that of r without its Content-Encoding. Nothing is read yet. The length of
// that body is unknown, and may be a thousand times that of r's, so its reader must have a limit.
//
// A body with an unknown coding stays as it was sent, since some clients put a character set into that header. The
// response then lists the known codings in Accept-Encoding.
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
		c, known := codingNamed(name)
		if !known || len(codings) == maxCodings {
			w.Header().Set("Accept-Encoding", "gzip, deflate")
			return r
		}
		codings = append(codings, c)
	}
	r = r.Clone(r.Context())
	r.Header.Del("Content-Encoding")
	for i := len(codings) - 1; i >= 0; i-- {
		r.Body = &decompressor{Closer: r.Body, coding: codings[i], source: source{from: r.Body}}
		r.ContentLength = -1
	}
	return r
}

// decompressor undoes one coding. It passes a body on that is not compressed after all, as when a proxy or a middleware
// has decompressed it and left the header.
type decompressor struct {
	io.Closer
	coding
	source source

	packed *bufio.Reader // reads source; nil before the first Read
	plain  io.Reader
	err    error // has ended the body
}

// source remembers an error of the compressed body itself, such as a timeout, which says nothing about its format.
type source struct {
	from io.Reader
	err  error
}

func (s *source) Read(p []byte) (int, error) {
	if s.err != nil {
		return 0, s.err
	}
	n, err := s.from.Read(p)
	s.err = err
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
		d.packed = bufio.NewReader(&d.source)
		d.plain = d.packed
		if first, _ := d.packed.Peek(2); len(first) == 2 && d.begins(binary.BigEndian.Uint16(first)) { // source keeps an error
			d.plain, err = d.open(d.packed)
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

package httpguard

import (
	"bufio"
	"bytes"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"unicode/utf8"
)

// coding is a value of Content-Encoding that a node can undo. It peeks at a body, and returns what decompresses it; nil
// if it is not compressed. It may drop the errors of Peek, since a source repeats them.
type coding func(body *bufio.Reader) opener

type opener func(io.Reader) (io.Reader, error)

var knownCodings = map[string]coding{"gzip": gzipCoding, "x-gzip": gzipCoding, "deflate": deflateCoding}

func gzipCoding(body *bufio.Reader) opener {
	if firstTwo(body) != 0x1f8b {
		return nil
	}
	return func(r io.Reader) (io.Reader, error) { return gzip.NewReader(r) }
}

// deflateCoding takes the zlib format, which HTTP means by that name. It also takes what libraries call so: the bare
// stream of RFC 1951, and gzip.
func deflateCoding(body *bufio.Reader) opener {
	if first := firstTwo(body); first&0x8f20 == 0x0800 && first%31 == 0 { // RFC 1950, without a dictionary
		return func(r io.Reader) (io.Reader, error) { return zlib.NewReader(r) }
	}
	if isBareDeflate(body) {
		return func(r io.Reader) (io.Reader, error) { return flate.NewReader(r), nil }
	}
	return gzipCoding(body)
}

// refused is for a layer beyond maxCodings. It returns a coding that fails if the body is compressed with c, and otherwise
// passes it through.
func (c coding) refused() coding {
	return func(body *bufio.Reader) opener {
		if c(body) == nil {
			return nil
		}
		return func(io.Reader) (io.Reader, error) {
			return nil, fmt.Errorf("it is compressed more than %d times: compress it once", maxCodings)
		}
	}
}

// firstTwo returns 0 for a shorter body.
func firstTwo(body *bufio.Reader) uint16 {
	first, _ := body.Peek(2)
	if len(first) < 2 {
		return 0
	}
	return binary.BigEndian.Uint16(first)
}

const (
	trialBytes = 512 // that isBareDeflate looks at; they yield at most 520 KiB
	proofBytes = 128 // other data rarely passes for deflate so far
)

// isBareDeflate tells a stream of RFC 1951 from a body that a proxy has decompressed.
//
// Such a stream has neither a header nor a checksum, so the only test is to inflate its beginning. Other data mostly breaks
// a rule of the format within a few bytes, but may by chance end a stream there, or run out first. So a short stream
// counts only if it ends exactly with the body. Text is never tried: "{" begins a valid block, and some letters may be
// repeated for ever without an error.
func isBareDeflate(body *bufio.Reader) bool {
	start, _ := body.Peek(trialBytes)
	if isText(start) {
		return false
	}
	rest := bytes.NewReader(start)
	_, err := io.Copy(io.Discard, flate.NewReader(rest))
	if err != nil && err != io.ErrUnexpectedEOF {
		return false
	}
	used := len(start) - rest.Len()
	whole := err == nil && used == len(start)
	return whole || used >= proofBytes
}

// isText reports whether b is UTF-8 without control characters, other than those of lines. Its last character may be cut.
func isText(b []byte) bool {
	for len(b) > 0 && utf8.FullRune(b) {
		r, size := utf8.DecodeRune(b)
		invalid := r == utf8.RuneError && size == 1
		control := r < ' ' && !slices.Contains([]rune{'\t', '\n', '\r'}, r)
		if invalid || control {
			return false
		}
		b = b[size:]
	}
	return true
}

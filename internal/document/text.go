// Package document reads text and JSON as people, editors and other programs save them. Unambiguous
// input is accepted; otherwise the error gives the cause and the position.
package document

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"
)

// signatures are the magic bytes of files that are not UTF-8 text, with advice for each.
var signatures = []struct{ prefix, what string }{
	{"\xff\xfe", "it is in UTF-16: save it as UTF-8"},
	{"\xfe\xff", "it is in UTF-16: save it as UTF-8"},
	{"\x1f\x8b", "it is compressed with gzip: unpack it first, with gunzip"},
	{"\x28\xb5\x2f\xfd", "it is compressed with zstd: unpack it first, with unzstd"},
	{"PK\x03\x04", "it is a zip archive: unpack it first"},
}

// stripBOM removes a UTF-8 byte order mark from the start of a document. It rejects UTF-16 and
// compressed files.
func stripBOM(b []byte) ([]byte, error) {
	for _, m := range signatures {
		if bytes.HasPrefix(b, []byte(m.prefix)) {
			return nil, errors.New(m.what)
		}
	}
	if len(b) > 1 && (b[0] == 0) != (b[1] == 0) { // an ASCII character in UTF-16
		return nil, errors.New(signatures[0].what)
	}
	return bytes.TrimPrefix(b, []byte("\ufeff")), nil
}

// Text returns the text of a file: UTF-8, without a byte order mark.
func Text(b []byte) ([]byte, error) {
	b, err := stripBOM(b)
	if err != nil {
		return nil, err
	}
	if at := firstInvalidUTF8(b); at >= 0 {
		return nil, fmt.Errorf("%s: %w", position(b, at), notUTF8(b[at]))
	}
	return b, nil
}

// firstInvalidUTF8 returns the offset of the first invalid byte; -1 if there is none.
func firstInvalidUTF8(b []byte) int {
	if utf8.Valid(b) {
		return -1
	}
	at := 0
	for {
		r, n := utf8.DecodeRune(b[at:])
		if r == utf8.RuneError && n <= 1 {
			return at
		}
		at += n
	}
}

func notUTF8(b byte) error {
	return fmt.Errorf("byte 0x%02x is not UTF-8: if the text is in Latin-1 or Windows-1252, save it as UTF-8", b)
}

// position formats the offset at as a line and a column.
func position(b []byte, at int) string {
	before := b[:min(at, len(b))]
	start := bytes.LastIndexByte(before, '\n') + 1
	return fmt.Sprintf("line %d, column %d", bytes.Count(before, []byte("\n"))+1, utf8.RuneCount(before[start:])+1)
}

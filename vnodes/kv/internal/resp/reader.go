package resp

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// Limits of a command. Each length is checked before it is allocated. We read
// commands ourselves, because redcon's reader bounds nothing and panics on a
// length near the largest integer.
const (
	maxArgs    = 1 << 20
	maxBulk    = 16 << 20 // more than a value may have, so that a long value gets a proper answer
	maxCommand = 64 << 20
	MaxInline  = 64 << 10 // bytes of a line: of the reader's buffer
)

// errRESP is a breach of the protocol: the connection cannot go on.
type errRESP struct{ msg string }

func (e *errRESP) Error() string { return "Protocol error: " + e.msg }

// What a command and each of its arguments take in memory besides their bytes, about.
const callSize, argSize = 352, 48

// reader reads commands, and reserves their memory before it allocates it.
type reader struct {
	r       *bufio.Reader // its buffer must hold MaxInline bytes
	reserve func(n int) error
	release func(n int)
	most    int // bytes that a command may take while the client has not authenticated; else 0

	// Of the last command:
	args    [][]byte
	size    int   // bytes that are reserved; the caller releases them
	refused error // of reserve: the command was skipped, and the next one can be read
}

// buffer has room for a short command.
type buffer struct {
	args  [3][]byte
	bytes [96]byte
}

// command reads one command into buf or memory of its own. It has no arguments if the line was empty
// or the command was refused.
func (in *reader) command(buf *buffer) ([][]byte, error) {
	in.size = 0
	in.refused = nil
	if args, ok := in.buffered(buf); ok {
		return args, nil
	}
	line, err := readLine(in.r)
	switch {
	case err != nil:
	case len(line) > 0 && line[0] == '*':
		err = noEOF(in.array(line[1:]))
	default:
		if in.args, err = splitInline(line); len(in.args) > 0 {
			in.grow(callSize + len(in.args)*argSize + len(line))
		}
	}
	args := in.args
	in.args = nil
	return args, err
}

// buffered is command for the usual case: a well-formed array of a few arguments that has arrived whole.
func (in *reader) buffered(buf *buffer) (args [][]byte, ok bool) {
	const few = 16
	input, _ := in.r.Peek(in.r.Buffered())
	n, rest := parseShortLength(input, '*')
	if n <= 0 || n > few {
		return nil, false
	}
	args = slices.Grow(buf.args[:0], n)
	total := 0
	for range n {
		size, b := parseShortLength(rest, '$')
		if size < 0 || len(b) < size+2 || b[size] != '\r' || b[size+1] != '\n' {
			return nil, false
		}
		args = append(args, b[:size])
		total += size
		rest = b[size+2:]
	}
	if !in.grow(callSize + n*argSize + total) {
		args = nil
		total = 0
	}
	own := slices.Grow(buf.bytes[:0], total)
	for i, arg := range args {
		own = append(own, arg...)
		args[i] = slices.Clip(own)
		own = own[len(own):]
	}
	_, _ = in.r.Discard(len(input) - len(rest)) // they are buffered
	return args, true
}

// parseShortLength reads a line of kind and up to five digits; n is -1 if b does not begin with one.
func parseShortLength(b []byte, kind byte) (n int, rest []byte) {
	i := 1
	for ; i < min(len(b), 6) && '0' <= b[i] && b[i] <= '9'; i++ {
		n = 10*n + int(b[i]-'0')
	}
	if i == 1 || len(b) < i+2 || b[0] != kind || b[i] != '\r' || b[i+1] != '\n' {
		return -1, nil
	}
	return n, b[i+2:]
}

// grow reserves n more bytes. If that fails, it drops what has been read of the command.
func (in *reader) grow(n int) bool {
	if in.most > 0 && in.size+n > in.most {
		in.refused = errRESPNoAuth
	}
	if in.refused == nil {
		in.refused = in.reserve(n)
	}
	if in.refused != nil {
		in.release(in.size)
		in.args = nil
		in.size = 0
		return false
	}
	in.size += n
	return true
}

func (in *reader) array(length []byte) error {
	n, err := parseLength(length, maxArgs, "invalid multibulk length")
	if err != nil || n <= 0 {
		return err
	}
	in.args = make([][]byte, 0, min(n, 16))
	in.grow(callSize)
	for room := maxCommand; n > 0; n-- {
		size, err := bulkLength(in.r, min(maxBulk, room))
		if err != nil {
			return err
		}
		if err := in.bulk(size); err != nil {
			return err
		}
		room -= size
	}
	return nil
}

func bulkLength(r *bufio.Reader, most int) (int, error) {
	line, err := readLine(r)
	if err != nil {
		return 0, err
	}
	if len(line) == 0 || line[0] != '$' {
		return 0, &errRESP{fmt.Sprintf("expected '$', got '%s'", (string(line) + " ")[:1])}
	}
	n, err := parseLength(line[1:], most, "invalid bulk length")
	if n < 0 {
		return 0, &errRESP{"invalid bulk length"}
	}
	return n, err
}

// bulk reads an argument of n bytes. A long one grows as its bytes arrive, so that announcing
// it reserves little.
func (in *reader) bulk(n int) error {
	var b []byte
	for total := n + len("\r\n"); len(b) < total; {
		size := total
		for size > 2*MaxInline && size/8 > len(b) {
			size /= 8
		}
		if !in.grow(argSize + size - len(b)) {
			_, err := in.r.Discard(total - len(b))
			return err
		}
		grown := make([]byte, size)
		if _, err := io.ReadFull(in.r, grown[copy(grown, b):]); err != nil {
			return err
		}
		b = grown
	}
	if b[n] != '\r' || b[n+1] != '\n' {
		return &errRESP{"a bulk string does not end where it says"}
	}
	in.args = append(in.args, b[:n:n])
	return nil
}

// readLine reads to the next line feed; the slice is valid until the next read.
func readLine(r *bufio.Reader) ([]byte, error) {
	line, err := r.ReadSlice('\n')
	switch {
	case errors.Is(err, bufio.ErrBufferFull):
		return nil, &errRESP{"too big inline request"}
	case err != nil && len(line) > 0:
		return nil, noEOF(err)
	case err != nil:
		return nil, err
	}
	return bytes.TrimSuffix(line[:len(line)-1], []byte("\r")), nil
}

func parseLength(b []byte, most int, msg string) (int, error) {
	n, err := strconv.Atoi(string(b))
	if err != nil || n > most {
		return 0, &errRESP{msg}
	}
	return n, nil
}

// splitInline splits a command typed by hand into its words. Quotes keep spaces;
// within double ones, \n \r \t \\ \" \xHH stand for bytes.
func splitInline(line []byte) (args [][]byte, err error) {
	for {
		line = bytes.TrimLeft(line, spaces)
		if len(line) == 0 {
			return args, nil
		}
		arg, width := inlineWord(line)
		if width < 0 {
			return nil, &errRESP{"unbalanced quotes in request"}
		}
		args = append(args, arg)
		line = line[width:]
	}
}

const spaces = " \t\n\v\f\r"

func isSpace(c byte) bool { return strings.IndexByte(spaces, c) >= 0 }

// inlineWord returns the first word of line and the bytes consumed; -1 if a quote is not closed,
// or is followed by more text.
func inlineWord(line []byte) (word []byte, width int) {
	width = bytes.IndexAny(line, " \t\r\"'")
	if width < 0 {
		width = len(line)
	}
	word = append([]byte{}, line[:width]...)
	if width == len(line) || isSpace(line[width]) {
		return word, width
	}
	quote := line[width]
	for i := width + 1; i < len(line); i++ {
		switch c := line[i]; {
		case c == quote:
			if i+1 < len(line) && !isSpace(line[i+1]) {
				return nil, -1
			}
			return word, i + 1
		case c == '\\' && quote == '"' && i+1 < len(line):
			b, n := inlineEscape(line[i+1:])
			word = append(word, b)
			i += n
		case c == '\\' && i+1 < len(line) && line[i+1] == '\'':
			word = append(word, '\'')
			i++
		default:
			word = append(word, c)
		}
	}
	return nil, -1
}

// inlineEscape is the byte for what follows a backslash, and how long that is.
func inlineEscape(s []byte) (b byte, width int) {
	const letters, controls = "nrtba", "\n\r\t\b\a"
	if i := strings.IndexByte(letters, s[0]); i >= 0 {
		return controls[i], 1
	}
	if s[0] == 'x' && len(s) >= 3 {
		if x, err := strconv.ParseUint(string(s[1:3]), 16, 8); err == nil {
			return byte(x), 3
		}
	}
	return s[0], 1
}

// noEOF turns the end of the stream inside a command into io.ErrUnexpectedEOF.
func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

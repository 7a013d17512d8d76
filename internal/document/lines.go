package document

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
)

// Lines reads JSON Lines. It accepts blank lines, LF or CRLF, and a missing final newline.
type Lines struct {
	r    *bufio.Reader
	most int // maximum line length in bytes
	n    int
}

// NewLines returns a reader whose line length is limited to most bytes.
func NewLines(r io.Reader, most int) *Lines {
	return &Lines{r: bufio.NewReaderSize(r, 1<<20), most: most}
}

// Number returns the 1-based number of the line that Next read last.
func (l *Lines) Number() int { return l.n }

// Next returns the next line that is not blank; io.EOF if there is none.
func (l *Lines) Next() ([]byte, error) {
	for {
		line, err := l.read()
		if err == nil && l.n == 1 {
			line, err = stripBOM(line)
		}
		if line = bytes.TrimSpace(line); err != nil || len(line) > 0 {
			return line, err
		}
	}
}

func (l *Lines) read() ([]byte, error) {
	var line []byte
	for {
		piece, err := l.r.ReadSlice('\n')
		if line == nil && len(piece) > 0 {
			l.n++
		}
		line = append(line, piece...)
		switch {
		case len(line) > l.most:
			return nil, fmt.Errorf("it is longer than %d bytes", l.most)
		case err == io.EOF && len(line) > 0, err == nil:
			return line, nil
		case err != bufio.ErrBufferFull:
			return nil, err
		}
	}
}

// Line reads the one document of a line into v, and refuses fields that v does not have.
func Line(line []byte, v any) error {
	if at := firstInvalidUTF8(line); at >= 0 {
		return notUTF8(line[at])
	}
	switch {
	case line[0] == '[' || line[0] == ']':
		return errors.New("it is part of a list, and lines of JSON are needed, an object each: jq -c '.[]' makes such lines of a list")
	case bytes.Equal(line, []byte("{")):
		return errors.New("its object goes on in the next line, and must be in one: jq -c . makes such lines")
	case bytes.Contains(line, []byte("}\r")):
		return errors.New("the lines end with CR alone: save the file with LF as its line end")
	}
	_, err := decode(line, v, true)
	return err
}

package wire

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// ErrForeign reports that what listens at an address is no node's --addr.
var ErrForeign = errors.New("that is not the --addr of a node, which is addr= in its ready line")

// EncodeHello encodes h as the body of the first frame. It ends in CRLF, so that an HTTP or
// Redis server dialled by mistake answers at once instead of waiting for more.
func EncodeHello(h *Hello) ([]byte, error) {
	body, err := json.Marshal(h)
	if err != nil {
		return nil, fmt.Errorf("encode hello: %w", err)
	}
	return append(body, "\r\n"...), nil
}

// ReadHello reads the other side's first frame from an unbuffered r, without reading past it. A
// refusal comes back as *Error.
func ReadHello(r io.Reader, maxBody int) (Hello, error) {
	var h Hello
	first := make([]byte, 1, HeaderSize)
	if _, err := io.ReadFull(r, first); err != nil {
		return h, fmt.Errorf("read hello: %w", err)
	}
	if first[0] >= ' ' {
		n, _ := r.Read(first[1:cap(first)]) // a partial read is enough to name the protocol
		return h, fmt.Errorf("what listens there speaks %s: %w", protocol(first[:1+n]), ErrForeign)
	}
	f, err := ReadFrame(io.MultiReader(bytes.NewReader(first), r), maxBody)
	switch {
	case errors.Is(err, ErrVersion):
		return h, fmt.Errorf("what listens there speaks another protocol, or another version: %w", err)
	case err != nil:
		return h, fmt.Errorf("read hello: %w", err)
	case f.Kind != KindHello:
		return h, fmt.Errorf("read hello: a frame of kind %d came first", f.Kind)
	case f.Code != OK:
		return h, &Error{Code: f.Code, Message: string(f.Body), Epoch: f.Epoch}
	}
	if err := json.Unmarshal(f.Body, &h); err != nil {
		return h, fmt.Errorf("read hello: %w", err)
	}
	return h, nil
}

// protocol guesses the protocol of an answer that begins with b.
func protocol(b []byte) string {
	switch {
	case bytes.HasPrefix(b, []byte("HTTP/")):
		return "HTTP"
	case bytes.HasPrefix(b, []byte("-ERR")):
		return "the Redis protocol"
	}
	return "another protocol"
}

// Generation identifies an incarnation of a cluster's metadata. N counts the recoveries since
// the cluster was created, and ID distinguishes recoveries with the same N. Nodes of different
// generations exchange nothing but their generation.
type Generation struct {
	N  uint64 `json:"n"`
	ID string `json:"id"`
}

// String formats g for display.
func (g Generation) String() string {
	if g.ID == "" {
		return fmt.Sprint(g.N)
	}
	return fmt.Sprintf("%d (%s)", g.N, g.ID)
}

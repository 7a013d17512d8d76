package testcluster

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/node"
)

// RESP is one connection to a node's Redis port, for one goroutine. It never retries or reconnects.
//
// Replies are text: a string or number as it is, "(nil)", an array as "[a b]", an error as "-ERR why".
type RESP struct {
	t    testing.TB
	conn net.Conn
	in   *bufio.Reader
}

// RESP connects to n. The connection is closed with the test.
func (c *Cluster) RESP(n *node.Node) *RESP {
	c.t.Helper()
	conn, err := c.Dial(c.t.Context(), "tcp", n.Info().RESPAddr)
	c.Must(err)
	return NewRESP(c.t, conn)
}

// NewRESP speaks RESP on conn, which may use TLS. It is closed with the test.
func NewRESP(t testing.TB, conn net.Conn) *RESP {
	t.Cleanup(func() { _ = conn.Close() })
	return &RESP{t, conn, bufio.NewReader(conn)}
}

// Want runs a command, and fails the test unless the reply is want. Of an error, want may be just the start.
func (r *RESP) Want(want string, args ...any) {
	r.t.Helper()
	got := r.Do(args...)
	if isError := strings.HasPrefix(want, "-"); got != want && (!isError || !strings.HasPrefix(got, want)) {
		r.t.Fatalf("%v: %q, want %q", args, got, want)
	}
}

// Do runs a command and returns its reply. It fails the test if the connection breaks.
func (r *RESP) Do(args ...any) string {
	r.t.Helper()
	reply, err := r.TryDo(args...)
	if err != nil {
		r.t.Fatalf("%v: %v", args, err)
	}
	return reply
}

// TryDo is Do, and returns the error of the connection.
func (r *RESP) TryDo(args ...any) (string, error) {
	command := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		text := fmt.Sprint(arg)
		command = fmt.Appendf(command, "$%d\r\n%s\r\n", len(text), text)
	}
	if _, err := r.conn.Write(command); err != nil {
		return "", err
	}
	return r.TryReceive()
}

// TryReceive waits for the next reply, or the next message of a subscription.
func (r *RESP) TryReceive() (string, error) {
	if err := r.conn.SetReadDeadline(time.Now().Add(patience)); err != nil {
		return "", err
	}
	line, err := r.in.ReadString('\n')
	if err != nil {
		return "", err
	}
	kind, rest := line[0], strings.TrimSuffix(line[1:], "\r\n")
	size, _ := strconv.Atoi(rest)
	switch {
	case kind == '-':
		return "-" + rest, nil
	case kind != '$' && kind != '*':
		return rest, nil
	case size < 0:
		return "(nil)", nil
	case kind == '$':
		text := make([]byte, size+len("\r\n"))
		_, err := io.ReadFull(r.in, text)
		return string(text[:size]), err
	}
	items := make([]string, size)
	for i := range items {
		if items[i], err = r.TryReceive(); err != nil {
			return "", err
		}
	}
	return fmt.Sprint(items), nil
}

package kv

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// stoppable serves f until stop is called; done tells what came of it.
func stoppable(t *testing.T, f *fakeCluster) (addr string, stop func(), done <-chan error) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- ServeRESP(ctx, ln, f.kv(), RESPConfig{now: f.now}) }()
	return ln.Addr().String(), cancel, ended
}

// A server that stops answers what it was asked: also the command whose end has still to come,
// and that of a client which it has not accepted yet.
func TestRESPStopsBetweenAnswers(t *testing.T) {
	f := newFake(1)
	many, release := make(chan struct{}, 2), make(chan struct{})
	f.before = func(ctx context.Context, _ *wire.Call) {
		many <- struct{}{}
		select {
		case <-release:
		case <-ctx.Done():
		}
	}
	addr, stop, done := stoppable(t, f)
	busy, answers := rawRESP(t, addr)
	send(t, busy, "SET a 1\r\nSET b 2\r\n")
	<-many
	<-many
	half, halfAnswers := rawRESP(t, addr)
	send(t, half, "PING\r\n*2\r\n$4\r\nECHO\r\n$2\r\nh")
	wantBytes(t, halfAnswers, "+PONG\r\n")
	_, idle := rawRESP(t, addr)
	tx, txAnswers := rawRESP(t, addr)
	send(t, tx, "MULTI\r\nPING\r\n")
	wantBytes(t, txAnswers, "+OK\r\n+QUEUED\r\n")
	late, lateAnswers := rawRESP(t, addr)
	send(t, late, "PING\r\n")
	stop()
	if _, err := idle.ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("a connection of which nothing was asked: %v", err)
	}
	send(t, half, "i\r\n")
	send(t, tx, "EXEC\r\n")
	close(release)
	for r, want := range map[io.Reader]string{answers: "+OK\r\n+OK\r\n", txAnswers: "*1\r\n+PONG\r\n", halfAnswers: "$2\r\nhi\r\n", lateAnswers: "+PONG\r\n"} {
		if got, err := io.ReadAll(r); err != nil || string(got) != want {
			t.Errorf("%q, %v; want %q and the end", got, err, want)
		}
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// Who asks as soon as he has an answer, and looks before that whether the connection has ended,
// never asks in vain.
func TestRESPEndsTogetherWithAnAnswer(t *testing.T) {
	for range 30 {
		addr, stop, done := stoppable(t, newFake(1))
		c, r := rawRESP(t, addr)
		for n := 0; ; n++ {
			send(t, c, "PING\r\n")
			if n == 3 {
				stop()
			}
			if line, err := r.ReadString('\n'); err != nil || line != "+PONG\r\n" {
				t.Fatalf("answer %d: %q, %v", n, line, err)
			}
			if err := c.SetReadDeadline(time.Now().Add(50 * time.Microsecond)); err != nil {
				t.Fatal(err)
			}
			if _, err := r.ReadByte(); errors.Is(err, io.EOF) || socket.HungUp(c) { // the deadline may pass before the read
				break
			}
			if err := c.SetReadDeadline(time.Now().Add(20 * time.Second)); err != nil {
				t.Fatal(err)
			}
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
}

// A client that never stops asking, or never ends its command, does not keep the server.
func TestRESPStopEnds(t *testing.T) {
	addr, stop, done := stoppable(t, newFake(1))
	half, _ := rawRESP(t, addr)
	send(t, half, "*2\r\n$4\r\nECHO\r\n$2\r\nh")
	c, r := rawRESP(t, addr)
	go func() {
		for {
			if _, err := io.WriteString(c, strings.Repeat("PING\r\n", 50)); err != nil {
				return
			}
		}
	}()
	go func() { _, _ = io.Copy(io.Discard, r) }()
	stop()
	begun := time.Now()
	if err := <-done; err != nil || time.Since(begun) > respStopTimeout-time.Second {
		t.Errorf("stopped after %v: %v", time.Since(begun), err)
	}
}

package kv

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/network"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/vnodes/kv/internal/resp"
)

// stoppable serves f until stop is called; done tells what came of it.
func stoppable(t *testing.T, nw network.Network, at string, f *fakeCluster) (addr string, stop func(), done <-chan error) {
	t.Helper()
	ln, err := nw.Listen(t.Context(), at)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- ServeRESP(ctx, ln, f.kv(), RESPConfig{now: f.now}) }()
	return ln.Addr().String(), cancel, ended
}

// A server that stops answers what it was asked, also the command whose end has still to come.
func TestRESPStopsBetweenAnswers(t *testing.T) {
	sim.Run(t, 1, func(t *testing.T, w *sim.World) {
		nw := w.NewMachine("n1").Start()
		f := newFake(1)
		many, release := make(chan struct{}, 2), make(chan struct{})
		f.before = func(ctx context.Context, _ *wire.Call) {
			many <- struct{}{}
			select {
			case <-release:
			case <-ctx.Done():
			}
		}
		addr, stop, done := stoppable(t, nw, "0.0.0.0:0", f)
		busy, answers := rawRESPOver(t, nw, addr)
		send(t, busy, "SET a 1\r\nSET b 2\r\n")
		<-many
		<-many
		half, halfAnswers := rawRESPOver(t, nw, addr)
		send(t, half, "PING\r\n*2\r\n$4\r\nECHO\r\n$2\r\nh")
		wantBytes(t, halfAnswers, "+PONG\r\n")
		_, idle := rawRESPOver(t, nw, addr)
		tx, txAnswers := rawRESPOver(t, nw, addr)
		send(t, tx, "MULTI\r\nPING\r\n")
		wantBytes(t, txAnswers, "+OK\r\n+QUEUED\r\n")
		stop()
		if _, err := idle.ReadByte(); !errors.Is(err, io.EOF) {
			t.Errorf("a connection of which nothing was asked: %v", err)
		}
		send(t, half, "i\r\n")
		send(t, tx, "EXEC\r\n")
		close(release)
		for r, want := range map[io.Reader]string{answers: "+OK\r\n+OK\r\n", txAnswers: "*1\r\n+PONG\r\n", halfAnswers: "$2\r\nhi\r\n"} {
			if got, err := io.ReadAll(r); err != nil || string(got) != want {
				t.Errorf("%q, %v; want %q and the end", got, err, want)
			}
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// With the kernel's sockets, a client that checks its connection before each request never asks in vain.
// Nor does one that the server has not accepted yet.
func TestRESPEndsTogetherWithAnAnswer(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for rounds := 0; rounds < 30; {
		addr, stop, done := stoppable(t, network.OS{}, "127.0.0.1:0", newFake(1))
		began := time.Now()
		err := askUntilClosed(t, addr, stop)
		if err == nil {
			rounds++
		} else if time.Since(began) < resp.LastCall { // else the machine has stalled for longer than the server waits
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
}

func askUntilClosed(t *testing.T, addr string, stop func()) error {
	c, r := rawRESP(t, addr)
	var lateAnswers io.Reader
	for n := 0; ; n++ {
		_, _ = io.WriteString(c, "PING\r\n") // if it fails, so does the read
		if n == 3 {
			late, answers := rawRESP(t, addr)
			send(t, late, "PING\r\n")
			lateAnswers = answers
			stop()
		}
		if line, err := r.ReadString('\n'); err != nil || line != "+PONG\r\n" {
			return fmt.Errorf("answer %d: %q, %w", n, line, err)
		}
		if closedByPeer(c, r) {
			break
		}
	}
	if got, err := io.ReadAll(lateAnswers); err != nil || string(got) != "+PONG\r\n" {
		return fmt.Errorf("the client that was not accepted yet: %q, %w", got, err)
	}
	return nil
}

func closedByPeer(c net.Conn, r *bufio.Reader) bool {
	_ = c.SetReadDeadline(time.Now().Add(50 * time.Microsecond))
	defer c.SetReadDeadline(time.Time{})
	_, err := r.ReadByte()
	return errors.Is(err, io.EOF) || socket.HungUp(c) // the deadline may pass before the read
}

// A client that never stops asking, or never ends its command, does not keep the server.
func TestRESPStopEnds(t *testing.T) {
	sim.Run(t, 1, func(t *testing.T, w *sim.World) {
		nw := w.NewMachine("n1").Start()
		addr, stop, done := stoppable(t, nw, "0.0.0.0:0", newFake(1))
		half, _ := rawRESPOver(t, nw, addr)
		send(t, half, "*2\r\n$4\r\nECHO\r\n$2\r\nh")
		c, r := rawRESPOver(t, nw, addr)
		go func() {
			for {
				if _, err := io.WriteString(c, strings.Repeat("PING\r\n", 2)); err != nil {
					return
				}
				time.Sleep(resp.LastMore / 2)
			}
		}()
		go func() { _, _ = io.Copy(io.Discard, r) }()
		time.Sleep(time.Millisecond)
		stop()
		begun := time.Now()
		if err := <-done; err != nil || time.Since(begun) > resp.StopTimeout-time.Second {
			t.Errorf("stopped after %v: %v", time.Since(begun), err)
		}
	})
}

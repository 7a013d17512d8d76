//go:build unix

package socket_test

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/certs"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func nodeCerts(t testing.TB) *certs.Node {
	dir := t.TempDir()
	check(t, certs.Init(dir))
	check(t, certs.IssueNode(dir, dir, []string{"localhost"}, 0))
	n, err := certs.Load(dir)
	check(t, err)
	return n
}

func listenTLS(t *testing.T) (*socket.TLSListener, *tls.Config) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { ln.Close() })
	n := nodeCerts(t)
	return &socket.TLSListener{Listener: ln, Config: n.Server, Refusal: []byte("use TLS")}, n.Dial()
}

func connect(t *testing.T, ln net.Listener) (dialled, accepted net.Conn) {
	dialled, err := net.Dial("tcp", ln.Addr().String())
	check(t, err)
	accepted, err = ln.Accept()
	check(t, err)
	t.Cleanup(func() { dialled.Close(); accepted.Close() })
	return dialled, accepted
}

// connectTLS has a byte go each way, and with it the session ticket.
func connectTLS(t *testing.T, ln net.Listener, cfg *tls.Config) (dialled, accepted net.Conn, err error) {
	dialled, accepted = connect(t, ln)
	done := make(chan struct{})
	go func() { defer close(done); io.CopyN(accepted, accepted, 1) }()
	if dialled, err = socket.ClientTLS(t.Context(), dialled, cfg); err == nil {
		dialled.Write([]byte{1})
		_, err = dialled.Read(make([]byte, 1))
	}
	<-done
	return dialled, accepted, err
}

func TestTLSWritesResumeWhereTheyStopped(t *testing.T) {
	testenv.Long(t)
	ln, cfg := listenTLS(t)
	r, w, err := connectTLS(t, ln, cfg)
	check(t, err)
	data := make([]byte, 24<<20)
	rand.Read(data)
	n := w.(socket.TryWriter).TryWrite([][]byte{data[:7], nil, data[7:100_000], data[100_000:]})
	if n == 0 || n == len(data) {
		t.Fatalf("TryWrite took %d of %d bytes that nobody reads", n, len(data))
	}
	w.SetWriteDeadline(time.Now().Add(10 * time.Millisecond))
	m, err := w.Write(data[n:])
	if n += m; !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("Write past its deadline: %v", err)
	}
	w.SetWriteDeadline(time.Time{})
	go func() {
		w.Write(data[n : n+3]) // less than what is encrypted already
		w.Write(data[n+3:])
		w.Close()
	}()
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, data) {
		t.Fatalf("read %d of %d bytes, or others than were written: %v", len(got), len(data), err)
	}
}

func TestTLSSessionsAreResumedWithTheirIdentity(t *testing.T) {
	ln, cfg := listenTLS(t)
	for _, resumed := range []bool{false, true} {
		_, c, err := connectTLS(t, ln, cfg)
		check(t, err)
		if s := socket.TLSState(c); s.DidResume != resumed || !certs.IsNode(s.VerifiedChains[0][0]) {
			t.Errorf("resumed %t, want %t, by %v", s.DidResume, resumed, s.VerifiedChains[0][0].Subject)
		}
	}
	cfg.MinVersion, cfg.MaxVersion = tls.VersionTLS12, tls.VersionTLS12
	if _, _, err := connectTLS(t, ln, cfg); !socket.IsAlert(err) {
		t.Errorf("TLS 1.2: %v", err)
	}
}

func TestPlainTextOnATLSListener(t *testing.T) {
	for allow, want := range map[bool]string{true: "PING", false: "use TLS"} {
		ln, _ := listenTLS(t)
		ln.AllowPlain = allow
		c, s := connect(t, ln)
		c.Write([]byte("PING"))
		c.(*net.TCPConn).CloseWrite()
		io.Copy(s, s)
		s.Close()
		if got, _ := io.ReadAll(c); string(got) != want || socket.TLSState(s) != nil {
			t.Errorf("AllowPlain %t: answer %q, want %q", allow, got, want)
		}
	}
}

// awaitBacklog waits until ln has a connection to accept. A dial may return a moment earlier.
func awaitBacklog(t *testing.T, ln net.Listener) {
	raw, err := ln.(*net.TCPListener).SyscallConn()
	check(t, err)
	check(t, raw.Control(func(fd uintptr) {
		for {
			_, err = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, -1)
			if !errors.Is(err, unix.EINTR) {
				return
			}
		}
	}))
	check(t, err)
}

func TestLastConnectionsNeedTLSToo(t *testing.T) {
	bubble.Run(t, func(t *testing.T) { // in real time, Last may give up before the first connection
		ln, _ := listenTLS(t)
		c, err := net.Dial("tcp", ln.Addr().String())
		check(t, err)
		c.Write([]byte("PING"))
		c.Close()
		awaitBacklog(t, ln.Listener)
		accepted := 0
		for s := range socket.Last(ln) {
			accepted++
			if got, err := io.ReadAll(s); err == nil || len(got) > 0 {
				t.Errorf("read %q, %v", got, err)
			}
			s.Close()
		}
		if accepted != 1 {
			t.Errorf("%d connections were accepted, want 1", accepted)
		}
	})
}

// pipeListener accepts a caller that sends input and then only reads.
type pipeListener struct {
	net.Listener
	input []byte
}

func (l pipeListener) Accept() (net.Conn, error) {
	c, s := net.Pipe()
	go c.Write(l.input)
	go io.Copy(io.Discard, c)
	return s, nil
}

func firstRead(ln net.Listener) error {
	c, _ := ln.Accept()
	defer c.Close()
	_, err := c.Read(make([]byte, 1))
	return err
}

func TestHandshakesAreBounded(t *testing.T) {
	n := nodeCerts(t)
	bubble.Run(t, func(t *testing.T) {
		record := append([]byte{0x16, 3, 1, 0x40, 0, 1, 0, 0xff, 0xff}, make([]byte, 0x4000-4)...)
		ln := &socket.TLSListener{Listener: pipeListener{input: bytes.Repeat(record, 3)}, Config: n.Server}
		if err := firstRead(ln); err == nil || !strings.Contains(err.Error(), "longer than") {
			t.Errorf("a long handshake: %v", err)
		}
		ln.Listener = pipeListener{input: record[:1]}
		begun, ended := time.Now(), make(chan error, 1030)
		for range cap(ended) {
			go func() { ended <- firstRead(ln) }()
		}
		if synctest.Wait(); len(ended) != 6 {
			t.Errorf("%d stalled handshakes are kept, want 1024", cap(ended)-len(ended))
		}
		for range cap(ended) {
			<-ended
		}
		if d := time.Since(begun); d != 5*time.Second {
			t.Errorf("they lasted %v", d)
		}
	})
}

func FuzzTLSListener(f *testing.F) {
	for _, seed := range []string{"", "GET / HTTP/1.1\r\n\r\n", "\x16\x03\x01\x00\x04\x01\x00\x00\x00"} {
		f.Add([]byte(seed))
	}
	n := nodeCerts(f)
	f.Fuzz(func(t *testing.T, input []byte) {
		bubble.Run(t, func(t *testing.T) {
			if firstRead(&socket.TLSListener{Listener: pipeListener{input: input}, Config: n.Server}) == nil {
				t.Error("data came through without a handshake")
			}
		})
	})
}

package admin_test

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/internal/network"
	"github.com/ringcore/ringcore/internal/testkit/sim"
	"github.com/ringcore/ringcore/internal/testkit/testenv"
)

// serveHandler runs a server of h, and returns its address and a client of it.
func serveHandler(t *testing.T, nw network.Network, at string, h http.Handler) (*admin.Server, string, *http.Client) {
	t.Helper()
	ln, err := nw.Listen(t.Context(), at)
	if err != nil {
		t.Fatal(err)
	}
	srv := admin.Serve(ln, h, slog.New(slog.DiscardHandler))
	t.Cleanup(func() { _ = srv.Close() })
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return nw.Dial(ctx, addr) }
	return srv, ln.Addr().String(), &http.Client{Transport: &http.Transport{DialContext: dial}}
}

var answerEmpty = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})

// A client that asks as soon as it has an answer is told in the last one that its connection
// ends: none of its requests breaks, though it tries none again.
func TestCloseBreaksNoRequest(t *testing.T) {
	sim.Run(t, 1, func(t *testing.T, w *sim.World) {
		for range 30 {
			srv, addr, client := serveHandler(t, w.NewMachine("n").Start(), "0.0.0.0:0", answerEmpty)
			ended := make(chan error, 1)
			go func() {
				for {
					res, err := client.Post("http://"+addr, "", io.NopCloser(strings.NewReader("x")))
					if err != nil {
						ended <- err
						return
					}
					_ = res.Body.Close()
				}
			}()
			time.Sleep(time.Millisecond + testenv.Below(t, time.Millisecond))
			if err := srv.Close(); err != nil {
				t.Fatal(err)
			}
			if err := <-ended; !strings.Contains(err.Error(), "dial tcp") {
				t.Fatalf("the first request that fails: %v", err)
			}
		}
	})
}

// Neither an event stream keeps a server that closes, nor a connection over which nothing was ever asked,
// as browsers and pools have.
func TestCloseEndsStreamsAndSilentConnections(t *testing.T) {
	sim.Run(t, 1, func(t *testing.T, w *sim.World) {
		nw := w.NewMachine("n").Start()
		srv, addr, client := serveHandler(t, nw, "0.0.0.0:0", admin.Handler(newNode(), nil, admin.Options{Logger: slog.New(slog.DiscardHandler)}))
		silent, err := nw.Dial(t.Context(), addr)
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
		stream, err := client.Get("http://" + addr + "/v1/events")
		if err != nil {
			t.Fatal(err)
		}
		defer stream.Body.Close()
		begun := time.Now()
		if err := srv.Close(); err != nil || time.Since(begun) > time.Second {
			t.Errorf("closed after %v: %v", time.Since(begun), err)
		}
		if sent, err := io.ReadAll(stream.Body); err != nil || string(sent) != "retry: 2000\n\n" {
			t.Errorf("the stream has %q, %v", sent, err)
		}
		if _, err := nw.Dial(t.Context(), addr); err == nil {
			t.Error("still listens")
		}
	})
}

// Connections that are idle shut nobody out, however many there are.
func TestIdleConnectionsMakeRoom(t *testing.T) {
	testenv.Long(t)
	_, addr, _ := serveHandler(t, network.OS{}, "127.0.0.1:0", answerEmpty)
	for range 2100 {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close() //nolint:gocritic // all of them are to be open
		if err := c.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(c, "GET / HTTP/1.1\r\nHost: n1\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if _, err := http.ReadResponse(bufio.NewReader(c), nil); err != nil {
			t.Fatal(err)
		}
	}
}

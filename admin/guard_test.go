package admin

import (
	"bufio"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcore/ringcore/internal/httpguard"
)

func testLimits() *httpguard.Guard { return limitsOf(nil, slog.New(slog.DiscardHandler)) }

// pipeListener gives out one connection.
type pipeListener struct {
	conns chan net.Conn
	close sync.Once
}

func (l *pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l.conns; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *pipeListener) Close() error   { l.close.Do(func() { close(l.conns) }); return nil }
func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// A caller may take long over a long answer, also if he has kept the connection for long;
// one who stops reading is given up.
func TestAnswersTakeTheirTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const each, length = httpguard.WriteTimeout, 1 << 20
		wrote := make(chan error, 1)
		srv := &http.Server{Handler: testLimits().Node.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, err := newRecorder(w, r, nil).Write(make([]byte, length))
			wrote <- err
		}))}
		here, there := net.Pipe()
		l := &pipeListener{conns: make(chan net.Conn, 1)}
		l.conns <- there
		go func() { _ = srv.Serve(l) }()
		defer srv.Close()
		answers := bufio.NewReader(here)
		ask := func() *http.Response {
			if _, err := io.WriteString(here, "GET / HTTP/1.1\r\nHost: n1\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
			resp, err := http.ReadResponse(answers, nil)
			if err != nil {
				t.Fatal(err)
			}
			return resp
		}
		for range 2 {
			resp, got := ask(), int64(0)
			for {
				n, err := io.CopyN(io.Discard, resp.Body, length/16)
				if got += n; err != nil {
					break
				}
				time.Sleep(each / 8)
			}
			if err := <-wrote; err != nil || got != length {
				t.Errorf("who reads slowly got %d bytes of %d: %v", got, length, err)
			}
			time.Sleep(10 * each)
		}
		ask()
		begun := time.Now()
		if err := <-wrote; err == nil || time.Since(begun) > each {
			t.Errorf("who reads nothing is given up after %v: %v", time.Since(begun), err)
		}
	})
}

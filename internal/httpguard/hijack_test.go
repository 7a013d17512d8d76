package httpguard

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestHijackedConnectionsAreBareAndBounded(t *testing.T) {
	g := New(Sizes{Connections: 10, Hijacked: 2, Memory: 32 << 20}, nil, slog.New(slog.DiscardHandler))
	taken := make(chan net.Conn)
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		rc := http.NewResponseController(w)
		c, _, _ := rc.Hijack()
		if err := rc.SetReadDeadline(time.Time{}); err != nil {
			t.Error(err)
		}
		taken <- c
	}))
	srv.Config.MaxHeaderBytes = 64 << 10
	srv.Listener = g.Listen(srv.Config, srv.Listener)
	srv.Start()
	defer srv.Close()
	hijack := func() net.Conn {
		client, err := net.Dial("tcp", srv.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		io.WriteString(client, post("/", 0))
		c := <-taken
		if c != nil {
			t.Cleanup(func() { c.Close() })
		}
		return c
	}
	first := hijack()
	if _, bare := first.(*net.TCPConn); !bare {
		t.Errorf("the handler gets a %T", first)
	}
	if second, third := hijack(), hijack(); second == nil || third != nil || g.Counts()["connections"] != 1 {
		t.Errorf("with room for two: %v, %v, %v", second, third, g.Counts())
	}
	first.Close()
	if hijack() == nil {
		t.Error("a closed connection keeps its place")
	}
}

package client

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

// An address that cannot be that of a node is told at once, and what to give instead.
func TestOpenTellsWrongAddresses(t *testing.T) {
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	redis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() { // answers as the Redis protocol has it, and keeps the connection
		defer close(done)
		for {
			c, err := redis.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(c, "-ERR unknown command\r\n")
			defer c.Close()
		}
	}()
	defer func() { _ = redis.Close(); <-done }()
	log := slog.New(slog.DiscardHandler)
	for addr, says := range map[string]string{
		web.Listener.Addr().String(): "speaks HTTP",
		redis.Addr().String():        "speaks the Redis protocol",
		web.URL:                      "without http://",
		"127.0.0.1":                  "127.0.0.1:7400",
		"nonsense":                   "host:port",
		"":                           "host:port",
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second) // a second would do
		_, err := Open(ctx, Config{Addrs: []string{addr}, Logger: log})
		if err == nil || ctx.Err() != nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: %v (%v), it should say %q", addr, err, ctx.Err(), says)
		}
		cancel()
	}
	bubble.Run(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		_, err := Open(ctx, Config{Addrs: []string{"dead:1"}, Dial: newCluster(t, 1, 1).dial, Logger: log})
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "refused") {
			t.Errorf("nobody there: %v", err)
		}
	})
}

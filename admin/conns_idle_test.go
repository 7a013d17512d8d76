package admin

import (
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func TestPauseIsNotIdleTime(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		l := newConns(t.Context(), nil, nil, 1, nil)
		defer l.stopBacklog()
		c, _ := net.Pipe()
		l.trackState(c, http.StateIdle)
		time.Sleep(10 * idleGrace)
		if l.closeIdle() != 1 {
			t.Fatal("the connection was closed before its reader could run")
		}
		l.awaitClosed(t.Context())
		if _, err := c.Write(nil); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("after the grace period: %v", err)
		}
	})
}

// Nothing else is accepted while a connection waits for room, so that wait must keep the limit in the status.
func TestWaitingConnectionStaysInTheStatus(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		ln := &pipeListener{conns: make(chan net.Conn, 2)}
		first, second := net.Pipe()
		ln.conns <- first
		ln.conns <- second
		l := newConns(t.Context(), ln, testLimits(), 1, nil)
		defer l.stopBacklog()
		busy, _ := l.Accept()
		busy.(*limitedConn).slot.Begin()
		var accepting sync.WaitGroup
		accepting.Go(func() { l.Accept() })
		time.Sleep(6 * time.Minute)
		if len(l.limits.Warnings()) != 1 {
			t.Errorf("the warnings are %q", l.limits.Warnings())
		}
		busy.Close()
		accepting.Wait()
	})
}

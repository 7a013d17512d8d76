package admin

import (
	"errors"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
)

func TestPauseIsNotIdleTime(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		l := newConns(nil, 1, nil, nil)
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

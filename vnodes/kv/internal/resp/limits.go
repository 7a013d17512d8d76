package resp

import (
	"io"
	"math"
	"net"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/memory"
)

const (
	watchEvery  = time.Second
	maxRefusals = 16 // connections that are being told that there are too many
)

// release gives back what the connection holds of the server's resources.
func (c *conn) release() {
	c.gone()
	c.requests.Release()
	c.replies.Release()
	c.slot.Release()
}

// turnAway tells a client that there are too many. That takes a goroutine, because under TLS
// the first write waits for a handshake.
func (s *server) turnAway(nc net.Conn) {
	slot := s.refusals.Wait(nil, socket.HandshakeGrace, func() { socket.Abort(nc) })
	s.goroutines.Go(func() {
		defer slot.Release()
		_ = nc.SetDeadline(time.Now().Add(time.Second))
		_, _ = io.WriteString(nc, "-ERR max number of clients reached\r\n") // it may have gone already
		_ = nc.Close()
	})
}

// watch checks all connections until the server stops. One ticker costs less than a timer for
// each command.
func (s *server) watch() {
	ticker := time.NewTicker(min(watchEvery, s.cfg.StallTimeout))
	defer ticker.Stop()
	for {
		select {
		case now := <-ticker.C:
			s.eachConn(func(c *conn) { c.check(now) })
		case <-s.stopping:
			return
		}
	}
}

// check cancels long reads of a client that has gone, and disconnects a client that holds
// part of the budget and sends nothing more, or does not authenticate.
func (c *conn) check(now time.Time) {
	if by := c.authBy.Load(); by != nil && now.After(*by) {
		socket.Abort(c.nc)
	}
	switch phase := c.phase.Load(); {
	case phase != c.seenPhase:
		c.seenPhase = phase
		c.seenAt = now
	case phase%2 == 0:
		if socket.HungUp(c.nc) {
			c.gone()
		}
	case c.requests.Charged() && now.Sub(c.seenAt) >= c.srv.cfg.StallTimeout:
		socket.Abort(c.nc)
	}
}

// receive waits for input. The connection may be evicted meanwhile, unless it has subscriptions.
func (c *conn) receive(b []byte) (int, error) {
	grace := socket.IdleGrace
	if c.phase.Add(1) == 1 {
		grace = socket.UnusedGrace
	} else if c.sub != nil {
		grace = math.MaxInt64 / 2
	} else if by := c.authBy.Load(); by != nil { // counted from the first command without credentials
		grace = time.Until(by.Add(socket.UnusedGrace - c.srv.cfg.StallTimeout))
	}
	c.slot.End(grace)
	n, err := c.nc.Read(b)
	c.phase.Add(1)
	if !c.slot.Begin() {
		return 0, net.ErrClosed
	}
	return n, err
}

// reserve charges n bytes of the command that is being read. If there is no room, it first
// frees what the commands before it hold.
func (c *conn) reserve(n int) error {
	if c.requests.Grow(n) == nil {
		return nil
	}
	_ = c.answer() // if it fails, so does the next read
	return c.requests.Grow(n)
}

// flushIfLong writes the replies so far if they count against the budget.
func (c *conn) flushIfLong() {
	if len(c.out) > memory.Allowance || c.replies.Charged() {
		_ = c.write() // if it fails the connection is closed, and the next one fails too
	}
}

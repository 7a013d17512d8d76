package client

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/testkit/testenv/bubble"
	"github.com/ringcore/ringcore/metadata/ring"
)

// distantConn delays all that is written by distance.
type distantConn struct{ net.Conn }

const distance = 50 * time.Millisecond

func (c distantConn) Write(b []byte) (int, error) {
	time.Sleep(distance)
	return c.Conn.Write(b)
}

func TestRetryOverALongLinkLooksNoYoungerThanItIs(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		f := newCluster(t, 3, 3)
		f.change(func(r *ring.Ring) { r.Policy.Default.Exact = true })
		dial := f.dial
		f.dial = func(ctx context.Context, addr string) (net.Conn, error) {
			nc, err := dial(ctx, addr)
			return distantConn{nc}, err
		}
		firstSent := make(chan time.Time, 100)
		f.setRefuse(func(_ *node, frame *wire.Frame) (wire.Code, string) {
			if call, _ := wire.ParseCall(frame.Body); call.Age > 0 {
				firstSent <- time.Now().Add(-call.Age)
			}
			return wire.OK, ""
		})
		owner := f.owner("a", 0)
		owner.set(func() { owner.drop = true })
		c := f.client()
		sent := time.Now()
		put(t, c, "a", "1")
		if told := <-firstSent; told.After(sent) {
			t.Errorf("the retry looks %v too young", told.Sub(sent))
		}
	})
}

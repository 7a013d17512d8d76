package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/network"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
)

// patience limits calls to addresses whose distance is not known yet. It is their network: opening a connection takes
// one round trip, and so tells how long the handshakes and the answer may take.
type patience struct {
	network.Network
	cancel context.CancelCauseFunc

	mu     sync.Mutex
	timer  *time.Timer
	floor  time.Time // the end if all addresses are near or silent
	earned time.Time // the end by the connections so far
}

// withPatience returns a context for the calls of who, whose network it replaces. The context ends after floor, or later
// if a far node has taken a connection. Its cause is then os.ErrDeadlineExceeded. The caller calls stop.
func withPatience(ctx context.Context, who *dataplane.Identity, floor time.Duration) (context.Context, *patience) {
	ctx, cancel := context.WithCancelCause(ctx)
	p := &patience{Network: network.OrOS(who.Network), cancel: cancel, floor: time.Now().Add(floor)}
	p.timer = time.AfterFunc(floor, func() { cancel(os.ErrDeadlineExceeded) })
	who.Network = p
	return ctx, p
}

// Dial implements network.Network.
func (p *patience) Dial(ctx context.Context, addr string) (net.Conn, error) {
	began := time.Now()
	conn, err := p.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	end := began.Add(roundtrip.Stream * min(time.Since(began), roundtrip.Longest))
	p.mu.Lock()
	defer p.mu.Unlock()
	if end.After(p.earned) {
		p.earned = end
		p.reset()
	}
	return conn, nil
}

// setFloor replaces the floor by d from now.
func (p *patience) setFloor(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.floor = time.Now().Add(d)
	p.reset()
}

// reset needs mu.
func (p *patience) reset() { p.timer.Reset(max(time.Until(p.floor), time.Until(p.earned))) }

func (p *patience) stop() {
	p.timer.Stop()
	p.cancel(nil)
}

// introduceWithin is introduceTo with a patience. The error of a timeout is os.ErrDeadlineExceeded.
func introduceWithin(ctx context.Context, floor time.Duration, addr string, who dataplane.Identity, me wire.Introduction) (introduceReply, error) {
	ctx, limit := withPatience(ctx, &who, floor)
	defer limit.stop()
	i, err := introduceTo(ctx, addr, who, me)
	switch {
	case err == nil, !errors.Is(context.Cause(ctx), os.ErrDeadlineExceeded):
		return i, err
	case reached(err):
		return i, fmt.Errorf("ask %s: %w", addr, os.ErrDeadlineExceeded)
	}
	return i, &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
}

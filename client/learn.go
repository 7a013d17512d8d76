package client

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	learnPause     = 50 * time.Millisecond // between two attempts to learn; doubles when they fail
	learnPauseMost = time.Second
	learnTimeout   = 2 * time.Second // for one node's answer, or longer for a far one
)

var (
	errNothingNew = errors.New("the node knows nothing newer")
	errGone       = errors.New("the node is at this address no longer")
)

// learn is the learner goroutine: each time it is woken, it refreshes the cluster state.
func (c *Client) learn() {
	d := learnPause
	for {
		select {
		case <-c.wake:
		case <-c.ctx.Done():
			return
		}
		if err := c.learnOnce(); err != nil {
			c.log.Debug("ring not learned", "epoch", c.epoch.Load(), "err", err)
			d = min(2*d, learnPauseMost)
		} else {
			d = learnPause
		}
		if !system.Sleep(c.ctx, d) {
			return
		}
		if c.behind() {
			c.learnSoon()
		}
	}
}

// behind reports whether an answer has named a newer ring than the client knows.
func (c *Client) behind() bool { return c.epoch.Load() > uint64(c.view.Load().ring.Epoch) }

// learnOnce asks the nodes that are connected, then the others, then the addresses that the
// Client was opened with. An answer without news is enough, unless some reply has named a newer
// epoch.
func (c *Client) learnOnce() error {
	v := c.view.Load()
	var errs []error
	answered := false
	for _, connected := range []bool{true, false} {
		for _, p := range v.order {
			if p.connected() != connected {
				continue
			}
			err := c.learnFrom(p)
			if err == nil || c.ctx.Err() != nil {
				return err
			}
			answered = answered || errors.Is(err, errNothingNew)
			errs = append(errs, err)
			if !connected && answered && !c.behind() { // no need to connect to all
				return nil
			}
		}
		if answered && !c.behind() {
			return nil
		}
	}
	err := c.learnFromSeeds(c.ctx)
	if err == nil || errors.Is(err, errNothingNew) && !c.behind() {
		return nil
	}
	return errors.Join(append(errs, err)...)
}

// learnFrom asks one node over its shared connection.
func (c *Client) learnFrom(p *peer) error {
	v := c.view.Load()
	a := p.ask(wire.Header{Op: wire.OpRing, Cluster: v.check, Epoch: uint64(v.ring.Epoch)}, p.wait(learnTimeout, 2*roundtrip.Stream))
	return c.adopt(a.result())
}

// learnFromSeeds asks the addresses that the Client was opened with, each over a
// connection of its own, until one knows something new.
func (c *Client) learnFromSeeds(ctx context.Context) error {
	var errs []error
	for _, addr := range c.cfg.Addrs {
		err := c.learnAt(ctx, addr)
		if err == nil || ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (c *Client) learnAt(ctx context.Context, addr string) error {
	nc, hello, err := c.dial(ctx, addr, c.clusterID(), "")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.trips.Wait(learnTimeout, 2*roundtrip.Stream))
	defer cancel()
	h := wire.Header{Op: wire.OpRing, Cluster: check(hello.ClusterID)}
	if v := c.view.Load(); v != nil {
		h.Epoch = uint64(v.ring.Epoch)
	}
	return c.adopt(c.exchange(ctx, nc, addr, h, nil, nil))
}

// adopt makes the state in the reply to OpRing the client's view, if it is newer and the request has not failed with err.
func (c *Client) adopt(reply []byte, err error) error {
	if err != nil {
		return err
	}
	s, err := parseState(reply)
	if err != nil {
		return err
	}
	old := c.view.Load()
	switch {
	case s == nil || old != nil && s.Epoch <= old.ring.Epoch:
		return errNothingNew
	case old != nil && s.ClusterID != old.clusterID:
		return wire.Errorf(wire.WrongCluster, "the node belongs to cluster %s, not %s", s.ClusterID, old.clusterID)
	}
	v := newView(c, s, old)
	c.view.Store(v)
	c.trips.Forget(func(node ring.NodeID) bool { return v.peers[node] == nil })
	c.noteEpoch(uint64(s.Epoch))
	if old != nil {
		for id, p := range old.peers {
			if v.peers[id] != p {
				p.retire(errGone)
			}
		}
	}
	c.log.Debug("ring learned", "epoch", s.Epoch)
	return nil
}

// permanent reports whether an error of learnFromSeeds makes a retry pointless.
func permanent(err error) bool {
	each, ok := err.(interface{ Unwrap() []error }) // one error per address
	return ok && !slices.ContainsFunc(each.Unwrap(), func(err error) bool {
		if socket.IsUntrusted(err) {
			return false
		}
		e, ok := asError(err)
		return !errors.Is(err, wire.ErrForeign) && !(ok && (e.Code == wire.WrongCluster || e.Code == wire.NotSupported || e.Code == wire.Unauthenticated))
	})
}

package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/kv/kvcall"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/vnodes/kv/feed"
)

// Client is a connection to a cluster. It is safe for concurrent use.
type Client struct {
	cfg    Config
	off    fastpath.Off
	log    *slog.Logger
	born   time.Time       // the requests' Sent counts from here
	ctx    context.Context // done when the Client closes
	cancel context.CancelFunc

	ownTimeout bool // the user has set Config.Timeout

	view     atomic.Pointer[view] // what is known of the cluster; written by the learner only
	epoch    atomic.Uint64        // the newest that any answer named
	wake     chan struct{}        // of size 1: the learner has something to do
	calls    sync.Pool            // of *call
	batches  sync.Pool            // of *batch
	cork     socket.Cork
	lengths  lengths
	trips    roundtrip.Table
	watchers feed.Pool

	mu    sync.Mutex         // held to add or remove a link, and to close
	links map[*link]struct{} // nil once closed

	goroutines system.Group // learn, tend, two for each link, one for each probe or hedge

	backingOff atomic.Int32 // calls in backoffOverload
	shedUntil  atomic.Int64 // as a duration since born; see backoffOverload
}

// Open connects to the cluster and fetches its ring. It tries all addresses until one answers or ctx ends;
// if ctx has no deadline, Config.Timeout applies. The caller must Close the Client.
func Open(ctx context.Context, cfg Config) (*Client, error) {
	ownTimeout := cfg.Timeout > 0
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	c := &Client{cfg: cfg, log: cfg.Logger, born: time.Now(), wake: make(chan struct{}, 1), links: map[*link]struct{}{}}
	c.ownTimeout = ownTimeout
	c.off = fastpath.From(ctx)
	c.cork.Off = c.off.Has(fastpath.Cork)
	c.lengths.seed = maphash.MakeSeed()
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.calls.New = func() any { return newCall() }
	c.batches.New = func() any { return newBatch() }
	ctx, cancel := kvcall.Bound(ctx, 0, cfg.Timeout)
	defer cancel()
	if err := c.find(ctx); err != nil {
		c.cancel()
		return nil, fmt.Errorf("open cluster: %w", err)
	}
	c.goroutines.Go(c.learn)
	c.goroutines.Go(c.tend)
	return c, nil
}

// find tries the addresses until one answers, ctx ends, or none of them can be right.
func (c *Client) find(ctx context.Context) error {
	var why error // error of the last round that was not interrupted
	for {
		err := c.learnFromSeeds(ctx)
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return errors.Join(cmp.Or(why, err), ctx.Err())
		case permanent(err):
			return err
		case why == nil:
			c.log.Info("no member of the cluster answers yet, trying on", "err", err)
		}
		why = err
		system.Sleep(ctx, learnPause)
	}
}

// Close closes all connections, fails the requests in flight and waits for the Client's goroutines. It is
// idempotent.
func (c *Client) Close() error {
	c.mu.Lock()
	c.goroutines.Stop()
	links := c.links
	c.links = nil
	c.mu.Unlock()
	c.cancel()
	for l := range links {
		l.fail(ErrClosed)
	}
	c.goroutines.Close()
	return nil
}

// start runs l's goroutines, unless the Client is closed.
func (c *Client) start(l *link) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.links == nil {
		return false
	}
	c.links[l] = struct{}{}
	c.goroutines.Go(l.write)
	c.goroutines.Go(func() {
		l.read()
		c.mu.Lock()
		delete(c.links, l)
		c.mu.Unlock()
	})
	return true
}

// clusterID is the cluster's id; empty before the first node has answered.
func (c *Client) clusterID() string {
	if v := c.view.Load(); v != nil {
		return v.clusterID
	}
	return c.cfg.ClusterID
}

// noteEpoch has the learner fetch a newer ring, if epoch is one.
func (c *Client) noteEpoch(epoch uint64) {
	for {
		known := c.epoch.Load()
		if epoch <= known {
			return
		}
		if c.epoch.CompareAndSwap(known, epoch) {
			c.learnSoon()
			return
		}
	}
}

// learnSoon wakes the learner. It never blocks.
func (c *Client) learnSoon() { system.Wake(c.wake) }

// asError finds the *Error in err.
func asError(err error) (*Error, bool) { return errors.AsType[*Error](err) }

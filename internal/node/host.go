package node

import (
	"bytes"
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/slowcall"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// vnodes returns the host of the node's vnodes. A resize replaces it, so callers do not keep it.
func (c *core) vnodes() *host.Manager { return c.host.Load() }

// useHost makes m the host.
func (c *core) useHost(m *host.Manager) {
	if c.view != nil {
		c.view.Succeed(m)
	}
	c.host.Store(m)
}

// currentHost is the host as the router sees it. Its ring is the router's too, which therefore stays paused until
// the vnodes of a resized ring serve.
type currentHost struct{ c *core }

func (h currentHost) Ring() *ring.Ring { return h.c.vnodes().Ring() }

func (h currentHost) Fetch(ctx context.Context, epoch ring.Epoch, from ring.NodeID) error {
	if err := h.c.meta.Fetch(ctx, epoch, from); err != nil {
		return err
	}
	return h.await(ctx, func(r *ring.Ring) bool { return r.Epoch >= epoch })
}

func (h currentHost) unpaused(ctx context.Context) error {
	return h.await(ctx, func(r *ring.Ring) bool { return !r.Paused() })
}

// await returns when done is true of the ring.
func (h currentHost) await(ctx context.Context, done func(*ring.Ring) bool) error {
	for {
		changed := h.c.meta.Changed()
		replaced := h.c.n.nextChange()
		if done(h.Ring()) {
			return nil
		}
		select {
		case <-changed:
		case <-replaced:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// admitsStream reports whether a stream was opened with a ring of this node's size. It waits if the other end may
// have switched first.
func (h currentHost) admitsStream(ctx context.Context, from ring.NodeID, epoch ring.Epoch) bool {
	if r := h.Ring(); epoch > r.Epoch && r.Splitting() {
		ctx, cancel := context.WithTimeout(ctx, h.c.trips.Wait(metadata.LongestTry, roundtrip.Ballot))
		defer cancel()
		if h.Fetch(ctx, epoch, from) != nil {
			return false
		}
	}
	return epoch >= h.Ring().Resized()
}

func (h currentHost) Dispatch(r *wire.Request) {
	m := h.c.vnodes()
	if r.Flags&wire.FlagFallback != 0 && ring.Epoch(r.Epoch) < m.Ring().Resized() { // slots check gens, and fallbacks do not
		r.Reply(wire.Stale, uint64(m.Ring().Epoch), nil)
		return
	}
	m.Dispatch(r)
}

func (h currentHost) Observe(s wire.Stamp)     { h.c.vnodes().Observe(s) }
func (h currentHost) Suspect(p ring.Partition) { h.c.vnodes().Suspect(p) }

func (h currentHost) ReadNow(r wire.Request) (wire.Code, []byte, bool) {
	return h.c.vnodes().ReadNow(r)
}
func (h currentHost) Service(id uint32) (wire.ServiceInfo, bool) { return h.c.vnodes().Service(id) }
func (h currentHost) Await(ctx context.Context, r *wire.Request) { h.c.vnodes().Await(ctx, r) }

func (h currentHost) Cover(ctx context.Context, c *wire.CoverCall, emit func(*wire.Item) error) error {
	return h.c.vnodes().Cover(ctx, c, emit)
}

func (h currentHost) Resolve(service uint32, p ring.Partition, q []byte, replies [][]byte) ([]byte, error) {
	return h.c.vnodes().Resolve(service, p, q, replies)
}

var _ slowcall.Host = currentHost{}

func (h currentHost) HandlersMayHang(service uint32) bool {
	return h.c.vnodes().QueriesMayHang(service)
}

// ResolveContained runs Resolve as a part of its query, by whose key and method the status names it if it hangs.
func (h currentHost) ResolveContained(service uint32, p ring.Partition, query *wire.Call, replies [][]byte) ([]byte, error) {
	info, _ := h.Service(service)   // Resolve refuses an unknown one
	body := bytes.Clone(query.Body) // an abandoned Resolve outlives the query
	call := contain.Call{
		Ctx: h.c.n.ctx, Kind: contain.Query, Service: info.Name, Partition: uint16(p),
		Bucket: query.Bucket, Key: query.Key, Body: body,
	}
	resolve := func(*contain.Runner) ([]byte, error) { return h.Resolve(service, p, body, replies) }
	result := h.c.n.handlers.Run(&call, contain.HandlerFunc(resolve))
	return result.Reply, result.Err
}

func (h currentHost) Reconcile(service uint32, p ring.Partition, records [][]byte) ([][]byte, error) {
	return h.c.vnodes().Reconcile(service, p, records)
}

func (h currentHost) Held(owner ring.NodeID, service uint32, p ring.Partition) bool {
	return h.c.vnodes().Held(owner, service, p)
}

func (h currentHost) Counted(holder ring.NodeID, service uint32, p ring.Partition) bool {
	return h.c.vnodes().Counted(holder, service, p)
}

func (h currentHost) Follows(service uint32, p ring.Partition) ring.NodeID {
	return h.c.vnodes().Follows(service, p)
}

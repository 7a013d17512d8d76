package view

import (
	"context"
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// Buckets lists the buckets with custom properties.
func (v *View) Buckets(context.Context) ([]admin.BucketView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return nil, err
	}
	buckets := c.Meta.State().Buckets
	var list []admin.BucketView
	for _, name := range slices.Sorted(maps.Keys(buckets)) {
		list = append(list, admin.BucketView{Bucket: name, BucketProps: buckets[name]})
	}
	return list, nil
}

// Bucket tells the properties of a bucket.
func (v *View) Bucket(_ context.Context, name string) (wire.BucketProps, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return wire.BucketProps{}, err
	}
	return c.Meta.State().Bucket(name), nil
}

// SetBucket changes a bucket's properties, and waits a few seconds for all live members to
// apply them.
func (v *View) SetBucket(ctx context.Context, name string, change wire.BucketChange) (wire.BucketProps, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return wire.BucketProps{}, err
	}
	if !utf8.ValidString(name) { // metadata is JSON, in which invalid names would collide
		return wire.BucketProps{}, wire.Errorf(wire.BadRequest, "bucket %q cannot have properties of its own: its name is not UTF-8", name)
	}
	if st := c.Meta.State(); !st.Exact(name) && st.Bucket(name).With(&change).IsExact(st.Ring.Policy.Default.Exact) {
		if err := c.allAnswer(ctx, "making a bucket exact"); err != nil {
			return wire.BucketProps{}, err
		}
	}
	if err := c.Meta.Propose(ctx, metadata.Bucket(name, change)); err != nil {
		return wire.BucketProps{}, err
	}
	c.awaitConversion(ctx)
	c.awaitEpoch(ctx, c.epoch())
	return c.Meta.State().Bucket(name), nil
}

// awaitEpoch waits briefly until all live members have reached epoch. A member that misses it
// catches up when it returns.
func (c *Cluster) awaitEpoch(ctx context.Context, epoch uint64) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	for _, id := range c.others() {
		for c.Live.Up(id) && c.epochOf(ctx, id) < epoch {
			if !system.Sleep(ctx, 5*time.Millisecond) {
				return
			}
		}
	}
}

// epochOf asks a member for its epoch; 0 if it does not answer.
func (c *Cluster) epochOf(ctx context.Context, id ring.NodeID) uint64 {
	f, err := c.Peers.Call(ctx, id, wire.Header{Op: wire.OpRing, Epoch: c.epoch()}, nil)
	if err != nil {
		return 0
	}
	return f.Epoch
}

// Usage measures the buckets of the key/value service.
func (v *View) Usage(ctx context.Context) (admin.UsageView, error) {
	if _, err := v.node.Serving(); err != nil {
		return admin.UsageView{}, err
	}
	store := v.node.KV()
	if store == nil {
		return admin.UsageView{Complete: true}, nil
	}
	sizes, cover, err := store.Usage(ctx, kv.Options{})
	view := admin.UsageView{Complete: cover.Complete}
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		u := sizes[name]
		view.Buckets = append(view.Buckets, admin.BucketUsage{Bucket: name, Keys: u.Keys, Bytes: u.Bytes, Estimated: u.Estimated})
	}
	return view, err
}

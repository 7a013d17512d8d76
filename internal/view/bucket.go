package view

import (
	"context"
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Buckets are those with properties of their own.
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

// SetBucket changes properties of a bucket, and returns when they hold at every
// member that is up, or two seconds later.
func (v *View) SetBucket(ctx context.Context, name string, change wire.BucketChange) (wire.BucketProps, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return wire.BucketProps{}, err
	}
	if !utf8.ValidString(name) { // metadata is JSON: all names of the kind would become one
		return wire.BucketProps{}, wire.Errorf(wire.BadRequest, "bucket %q cannot have properties of its own: its name is not UTF-8", name)
	}
	if err := c.Meta.Propose(ctx, metadata.Bucket(name, change)); err != nil {
		return wire.BucketProps{}, err
	}
	c.everywhere(ctx, c.epoch())
	return c.Meta.State().Bucket(name), nil
}

// everywhere waits until the other members that are up know of epoch; not long, for
// one that has gone will ask for it when it returns.
func (c *Cluster) everywhere(ctx context.Context, epoch uint64) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	for _, id := range c.others() {
		for c.Live.Up(id) && c.epochOf(ctx, id) < epoch {
			select {
			case <-time.After(5 * time.Millisecond):
			case <-ctx.Done():
				return
			}
		}
	}
}

// epochOf asks a member how new its metadata is; 0 if it does not say.
func (c *Cluster) epochOf(ctx context.Context, id ring.NodeID) uint64 {
	f, err := c.Peers.Call(ctx, id, wire.Header{Op: wire.OpRing, Epoch: c.epoch()}, nil)
	if err != nil {
		return 0
	}
	return f.Epoch
}

package control

import (
	"context"
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/metadata"
)

// conversionWait limits how long a change of a bucket waits for its conversion, which goes on regardless.
const conversionWait = 4 * time.Second

// SetBucket changes a bucket's properties, and waits a few seconds for all live members to
// apply them.
func (ctl *Control) SetBucket(ctx context.Context, name string, change wire.BucketChange) (wire.BucketProps, error) {
	c, err := ctl.node.Cluster()
	if err != nil {
		return wire.BucketProps{}, err
	}
	if !utf8.ValidString(name) { // metadata is JSON, in which invalid names would collide
		return wire.BucketProps{}, wire.Errorf(wire.BadRequest, "bucket %q cannot have properties of its own: its name is not UTF-8", name)
	}
	if st := c.Meta.State(); !st.Exact(name) && st.Bucket(name).With(&change).IsExact(st.Ring.Policy.Default.Exact) {
		if err := allAnswer(ctx, c, "making a bucket exact"); err != nil {
			return wire.BucketProps{}, err
		}
	}
	if err := c.Meta.Propose(ctx, metadata.Bucket(name, change)); err != nil {
		return wire.BucketProps{}, err
	}
	awaitConversion(ctx, c)
	c.AwaitEpoch(ctx)
	return c.Meta.State().Bucket(name), nil
}

// awaitConversion waits briefly until all live members have converted their slots.
func awaitConversion(ctx context.Context, c *view.Cluster) {
	ctx, cancel := context.WithTimeout(ctx, c.Trips.Wait(conversionWait, 3*roundtrip.Stream))
	defer cancel()
	_, _ = c.Meta.Await(ctx, func(st *metadata.State) bool { // the others may take longer
		return !slices.ContainsFunc(slices.Collect(maps.Keys(st.Ring.Policy.Pending)), c.Live.Up)
	})
}

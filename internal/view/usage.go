package view

import (
	"context"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/vnodes/kv"
)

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

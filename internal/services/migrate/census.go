package migrate

import (
	"context"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/check"
	"github.com/ringcore/ringcore/internal/services/schema"
	"github.com/ringcore/ringcore/internal/services/walk"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/storage"
)

// checkAllDeclared fails if the service stores a value of unknown type. Version 1 has no mark, so nothing but its type
// tells whether it is old.
func (r *Run) checkAllDeclared(ctx context.Context, c walk.Cluster) error {
	census := &check.Checker{Service: r.service, Schema: schema.Schema{Declared: r.schema.Declared}, Census: true}
	q := c.Ring().Q()
	for p := range q {
		if err := r.countPartition(ctx, c, census, ring.Partition(p)); err != nil {
			return err
		}
	}
	if c.Ring().Q() != q {
		return wire.Errorf(wire.Unavailable, "the ring was resized meanwhile")
	}
	var unknown []string
	for _, what := range slices.Sorted(maps.Keys(census.Report.Unchecked)) {
		unknown = append(unknown, fmt.Sprintf("%s (%d)", what, census.Report.Unchecked[what]))
	}
	if len(unknown) == 0 {
		return nil
	}
	return wire.Errorf(wire.Refused, "old values may be left, since the type of these is not known: %.1000s; keep all upgrades, "+
		"and list the result of Records.Declare or Map.Declare among the service's methods", strings.Join(unknown, ", "))
}

func (r *Run) countPartition(ctx context.Context, c walk.Cluster, census *check.Checker, p ring.Partition) error {
	var failed error
	next, stop := iter.Pull(func(yield func(wire.Item) bool) {
		failed = c.Router.Fold(ctx, r.service, p, host.FoldRecords(new(storage.AllLeaves()), nil), func(it *wire.Item) error {
			if !yield(*it) {
				return context.Canceled
			}
			return nil
		})
	})
	defer stop()
	return host.Inspect(census, r.service, p, func() (wire.Item, error) {
		it, ok := next()
		if !ok && failed == nil {
			return it, io.EOF
		}
		return it, failed
	})
}

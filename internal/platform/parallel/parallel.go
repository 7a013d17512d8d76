// Package parallel runs the iterations of a loop side by side. Its goroutines end with the call that started them.
package parallel

import (
	"context"

	"golang.org/x/sync/errgroup"
)

// For calls do with 0 to count-1, at most limit at a time. The first error ends the other calls' ctx, and is returned.
func For(ctx context.Context, count, limit int, do func(ctx context.Context, i int) error) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(max(limit, 1))
	for i := 0; i < count && running.Err() == nil; i++ {
		group.Go(func() error { return do(running, i) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return ctx.Err() // iterations may have been skipped
}

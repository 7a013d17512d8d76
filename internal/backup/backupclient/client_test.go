package backupclient

import (
	"context"
	"errors"
	"testing"
)

// An empty partition needs no request, so nothing else would notice the interrupt.
func TestInterruptBetweenPartitionsIsAnError(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	err := (&Client{Parallel: 1}).EachPartition(ctx, []string{"kv"}, 8, func(context.Context, string, int) error {
		interrupt()
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("partitions were skipped, and the result is %v", err)
	}
}

package env

import (
	"context"

	"github.com/ringcore/ringcore/metadata/ring"
)

// ServiceWatermarks are the tombstone GC watermarks of each service. They differ while a service is lacking, so that it
// keeps only its own tombstones. GCWatermarks then has the lowest of them, and the name lack.Others the highest.
type ServiceWatermarks interface {
	// Of is GCWatermarks.Watermark for one service.
	Of(service string, p ring.Partition) (watermark, reap uint64)
	// KeepsFrom is Config.KeepsFrom for one service.
	KeepsFrom(service string) uint64
	// Incomparable lists the services that some member does not run, if the watermarks of the others may rise.
	Incomparable() []string
	// RaiseWithout is GCWatermarks.Raise for all services but the uncompared.
	RaiseWithout(ctx context.Context, rises []WatermarkRise, asked []ring.NodeID, uncompared []string) error
}

// sameForAll is the ServiceWatermarks of a manager that is given none.
type sameForAll struct {
	GCWatermarks
	keepsFrom func() uint64
}

func (s sameForAll) Of(_ string, p ring.Partition) (watermark, reap uint64) { return s.Watermark(p) }

func (s sameForAll) KeepsFrom(string) uint64 { return s.keepsFrom() }

func (sameForAll) Incomparable() []string { return nil }

func (s sameForAll) RaiseWithout(ctx context.Context, rises []WatermarkRise, asked []ring.NodeID, _ []string) error {
	return s.Raise(ctx, rises, asked)
}

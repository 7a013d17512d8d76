package node

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/internal/backup/lack"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
)

// lackPatience is how long a lacking service may keep the tombstones of all others. Watermarks by service prevent a
// rollback to release 6, which an ordinary rollout or a short fault should not do.
const lackPatience = 10 * time.Minute

// watermarks gives vnodes access to the tombstone GC watermarks in the metadata.
type watermarks struct{ c *core }

func (f watermarks) Watermark(p ring.Partition) (floor, reap uint64) {
	st := f.c.meta.State()
	x := st.Floor(p).Lowest()
	return x.Time, min(x.Reap, st.KeepsFrom())
}

func (f watermarks) Of(service string, p ring.Partition) (floor, reap uint64) {
	st := f.c.meta.State()
	x := st.Floor(p).Of(service)
	return x.Time, min(x.Reap, st.ServiceKeepsFrom(service))
}

func (f watermarks) KeepsFrom(service string) uint64 {
	return f.c.meta.State().ServiceKeepsFrom(service)
}

func (f watermarks) Incomparable() (services []string) {
	k := f.c.registry.known()
	if !k.state.WatermarksByService() {
		return nil
	}
	for _, gap := range k.gaps {
		services = append(services, gap.Name)
	}
	return services
}

func (f watermarks) Raise(ctx context.Context, rises []host.WatermarkRise, asked []ring.NodeID) error {
	return f.RaiseWithout(ctx, rises, asked, nil)
}

func (f watermarks) RaiseWithout(ctx context.Context, rises []host.WatermarkRise, asked []ring.NodeID, uncompared []string) error {
	list := make([]metadata.FloorRise, len(rises))
	for i, r := range rises {
		list[i] = metadata.FloorRise{Partition: r.Partition, Gen: r.Gen, Time: r.Time}
	}
	cmd := metadata.RaiseFloors(list, asked)
	cmd.Uncompared = uncompared
	return f.c.meta.Propose(ctx, cmd)
}

// watchLacks puts watermarks by service in use, once a member, the archive or the import has lacked a service for
// lackPatience.
func (f watermarks) watchLacks(ctx context.Context) {
	complete := f.c.view.Clocks.Now() // when nothing was last seen lacking
	for system.Sleep(ctx, time.Minute) && !f.c.meta.State().WatermarksByService() {
		role := f.c.view.Role()
		if len(role.Lacks)+len(f.c.registry.known().gaps) == 0 {
			complete = role.Time
		}
		if role.Time.Sub(complete) < lackPatience || f.c.meta.State().Common(lack.WatermarksCapability) == 0 {
			continue
		}
		if err := f.c.meta.UseWatermarksByService(ctx); err != nil {
			f.c.n.log.Debug("watermarks by service not put in use", "err", err)
		}
	}
}

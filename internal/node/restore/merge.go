package restore

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/backup"
	"github.com/ringcore/ringcore/internal/node/standby"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/parallel"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/storage"
)

const (
	quiesceTime     = 10 * time.Second
	quiescePause    = 50 * time.Millisecond
	quiesceParallel = 32
)

var errNoWholeKeys = wire.Errorf(wire.NotSupported, "some member cannot set a key back whole: ringcore cluster capabilities shows which lacks %s=%d; "+
	"upgrade it, or restart it without --hold", wire.RestoreCapability, backup.WholeKeysVersion)

// beginMerge closes services at a moment when none of their messages is under way. A closed service would never learn
// whether such a message has run, so it could be neither deleted nor kept.
func beginMerge(ctx context.Context, c *view.Cluster, req *admin.RestoreRequest) (admin.StandbyView, error) {
	if !backup.WholeKeys(c) {
		return admin.StandbyView{}, errNoWholeKeys
	}
	giveUp := time.Now().Add(c.Trips.Wait(quiesceTime, roundtrip.Request))
	for time.Now().Before(giveUp) && ctx.Err() == nil {
		closed, err := closeIfQuiescent(ctx, c, req)
		if closed || err != nil {
			return c.Role(), err
		}
		system.Sleep(ctx, quiescePause)
	}
	return admin.StandbyView{}, wire.Errorf(wire.Unavailable, "the services have sent messages that get no answer, and are not set back meanwhile: "+
		"see ringcore cluster status for partitions that are unavailable")
}

func closeIfQuiescent(ctx context.Context, c *view.Cluster, req *admin.RestoreRequest) (bool, error) {
	if c.Meta.Ring().Policy.Role == ring.Primary {
		if quiet, err := quiescent(ctx, c, req.Services); !quiet || err != nil {
			return false, err
		}
	}
	if _, err := standby.Commit(ctx, c, metadata.BeginRestore(view.RestoreSource(c.Meta.State(), req.Backup), "", req.Services)); err != nil {
		return false, err
	}
	closing := c.Meta.State().Standby
	quiet, err := quiescent(ctx, c, req.Services)
	if quiet || err != nil {
		return err == nil, err
	}
	// A delivery has begun just in time. None begins while closed, so no earlier try has got past here and written.
	_, err = standby.Commit(ctx, c, metadata.Promote(closing))
	return false, err
}

// quiescent asks each partition of the exact services, by a restore of no records. That also holds new deliveries back.
func quiescent(ctx context.Context, c *view.Cluster, services []string) (bool, error) {
	var delivering atomic.Bool
	q := c.Meta.Ring().Q()
	err := parallel.For(ctx, q*len(services), quiesceParallel, func(ctx context.Context, i int) error {
		service := services[i/q]
		if !c.Vnodes.HasHidden(service) {
			return nil
		}
		err := c.Router.Restore(ctx, service, "", ring.Partition(i%q), storage.AppendWrites(nil, nil))
		if errors.Is(err, &wire.Error{Code: wire.Unmet}) {
			delivering.Store(true)
			return nil
		}
		return err
	})
	return !delivering.Load(), err
}

// checkDeletion fails unless a restore may delete records of a service, in a ring whose size is of.
func checkDeletion(ctx context.Context, c *view.Cluster, service string, of int) error {
	switch {
	case !backup.WholeKeys(c):
		return errNoWholeKeys
	case !c.Vnodes.HasHidden(service) || of != c.Meta.Ring().Q():
		return wire.Errorf(wire.Refused, "a restore deletes records only in the present partitions of an exact service")
	}
	return backup.CheckClosed(ctx, c, service)
}

package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/services/keyview"
	"github.com/ringcore/ringcore/internal/services/migrate"
	"github.com/ringcore/ringcore/internal/services/resignation"
	"github.com/ringcore/ringcore/internal/services/schema"
	"github.com/ringcore/ringcore/internal/services/walk"
	"github.com/ringcore/ringcore/internal/tracing"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
)

// migrations is the last run of "service migrate" on this node for each service. The node's Close waits for them.
type migrations struct {
	node *Node
	mu   sync.Mutex
	last map[string]*migrate.Run
}

func newMigrations(n *Node) *migrations {
	return &migrations{node: n, last: make(map[string]*migrate.Run)}
}

// Migrate begins a migration, or shows the one that req asks for.
func (m *migrations) Migrate(service string, req admin.MigrateRequest) (admin.MigrationView, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if run := m.last[service]; run != nil {
		view := run.View()
		if view.State == migrate.Running || !req.Since.IsZero() && !view.Ended.Before(req.Since) {
			return view, nil
		}
	}
	s, err := m.schemaOf(service)
	if err != nil {
		return admin.MigrationView{}, err
	}
	cluster := func() (walk.Cluster, error) { return m.cluster(service, s.Capabilities(service)) }
	if _, err := cluster(); err != nil {
		return admin.MigrationView{}, err
	}
	run := migrate.New(service, s)
	m.last[service] = run
	m.node.tasks.Go(func() {
		run.Do(tracing.Suppress(m.node.ctx), cluster)
		view := run.View()
		m.node.log.Info("migration ended", "service", service, "state", view.State, "records", view.Rewritten, "err", view.Error)
	})
	return run.View(), nil
}

// Purge erases a key of a typed service.
func (m *migrations) Purge(ctx context.Context, service, bucket, key string) error {
	if _, err := m.schemaOf(service); err != nil {
		return err
	}
	c, err := viewOf(m.node.serving())
	if err != nil {
		return err
	}
	if role := c.Meta.Ring().Policy.RoleOf(service); role != ring.Primary {
		return wire.Errorf(wire.Refused, "this cluster's role is %s, so it takes no writes: see ringcore standby status", role)
	}
	// The purge replaces the vnode, whose fields may hold the key. What WhileLeading saves of it before is purged too.
	scope := resignation.Scope{Service: service, Partitions: []ring.Partition{c.Meta.Ring().Locate(bucket, []byte(key))}}
	return c.Vnodes.AfterResigning(ctx, scope, func() error { return m.purge(ctx, c, service, bucket, key) })
}

func (m *migrations) purge(ctx context.Context, c *view.Cluster, service, bucket, key string) error {
	stored, err := m.node.operator.ViewKey(ctx, service, bucket, key, keyview.Position{})
	if err != nil {
		return err
	}
	if stored.State == nil && len(stored.Maps) == 0 {
		if err := c.CheckHasCalls(ctx, service, bucket, key); err != nil {
			return err
		}
	}
	_, err = c.Router.Command(ctx, service, wire.Call{Bucket: bucket, Key: []byte(key), Flags: wire.CallDeliver, Body: []byte(schema.PurgeOrder)})
	if errors.Is(err, &wire.Error{Code: wire.NotSupported}) {
		return fmt.Errorf("%w: a member of an older version leads the key's partition, so finish the upgrade", err)
	}
	return err
}

func (m *migrations) schemaOf(name string) (schema.Schema, error) {
	services := m.node.cfg.Services
	i := slices.IndexFunc(services, func(s vnodes.Service) bool { return s.Name == name })
	if i < 0 {
		return schema.Schema{}, wire.Errorf(wire.NotFound, "this node has no typed service %.100q: ringcore service list shows who runs which", name)
	}
	s, ok := schema.Of(services[i])
	switch services[i].New(0).(type) {
	case vnodes.Merger, vnodes.BlindCommander, vnodes.Exacter:
		ok = false
	}
	if !ok {
		return s, wire.Errorf(wire.Refused, "only exact services of package typed are migrated or purged, and %s is none: change its keys with a command of your own", name)
	}
	return s, nil
}

// cluster fails unless all members have this node's capabilities for the service. Another could not read what is rewritten,
// and would write old values behind the walk.
func (m *migrations) cluster(service string, own []string) (walk.Cluster, error) {
	c, err := viewOf(m.node.serving())
	if err != nil {
		return walk.Cluster{}, err
	}
	if role := c.Meta.Ring().Policy.RoleOf(service); role != ring.Primary {
		return walk.Cluster{}, wire.Errorf(wire.Refused, "this cluster's role is %s, so it takes no writes: migrate the primary, or see ringcore standby status", role)
	}
	members := c.Meta.State().Members
	for i := range members {
		if other := &members[i]; !other.Gone() && !slices.Equal(schema.CapabilitiesOf(other, service), own) {
			return walk.Cluster{}, wire.Errorf(wire.Refused, "%s does not store service %s in the versions of this node's release, or retires other fields: finish the upgrade first", other.Name, service)
		}
	}
	return walk.Cluster{Router: c.Router, Ring: c.Meta.Ring, Trips: c.Trips}, nil
}

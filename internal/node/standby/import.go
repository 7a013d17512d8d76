package standby

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/backup/rounds"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// BeginImport commits that records of an archive are about to arrive, if the cluster can take them.
func (site *Site) BeginImport(ctx context.Context, req admin.ImportRequest) (admin.StandbyView, error) {
	c, err := site.node.Serving()
	if err == nil && (req.Base != "" || len(req.Removed) > 0) { // what these refuse depends on the progress of earlier requests
		err = c.Confirm(ctx)
	}
	if err != nil {
		return admin.StandbyView{}, err
	}
	var head rounds.Head
	if req.Meta != nil {
		if err := json.Unmarshal(req.Meta, &head); err != nil {
			return admin.StandbyView{}, wire.Errorf(wire.BadRequest, "the description of segment %d: %v", req.To, err)
		}
	}
	if err := checkRemoved(ctx, c, &req, &head); err != nil {
		return admin.StandbyView{}, err
	}
	err = checkSupports(c, &head)
	if err == nil && req.Base != "" {
		err = beginBase(ctx, c, &req)
	}
	if err != nil {
		return admin.StandbyView{}, err
	}
	var buckets map[string]wire.BucketProps
	if req.Meta != nil {
		buckets = changedBuckets(c.Meta.State(), &head)
	}
	return Commit(ctx, c, metadata.BeginImport(req.Archive, req.URL, req.To, req.Fixed, buckets, head.Exact))
}

// checkRemoved refuses an import while the cluster has a service that the primary has removed. If its name has
// returned, the service must be empty.
func checkRemoved(ctx context.Context, c *view.Cluster, req *admin.ImportRequest, head *rounds.Head) error {
	if at := c.Meta.State().Standby; at != nil && at.Begun >= req.To { // an earlier try has passed, and brought records
		return nil
	}
	for _, name := range req.Removed {
		if _, known := c.Known().Service(name); !known {
			continue
		}
		if !slices.ContainsFunc(head.Services, func(s rounds.Service) bool { return s.Name == name }) {
			return wire.Errorf(wire.Refused, "the primary has removed service %q: remove it here too, and follow again", name)
		}
		if used, err := c.WithRecords(ctx); used[name] {
			return wire.Errorf(wire.Refused, "the primary has removed service %q and added it again: do the same here, and follow again", name)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// changedBuckets returns the properties that the buckets must get to be as in head; nil if they have them. A quorum
// of more replicas than there are here becomes one of all.
func changedBuckets(st *metadata.State, head *rounds.Head) map[string]wire.BucketProps {
	buckets := make(map[string]wire.BucketProps)
	for name, props := range head.Buckets {
		for _, q := range []*wire.Quorum{&props.R, &props.W, &props.PR, &props.PW} {
			if *q <= wire.MaxQuorum && int(*q) > st.Wanted() {
				*q = wire.QuorumAll
			}
		}
		buckets[name] = props
	}
	if maps.Equal(buckets, st.Buckets) && head.Exact == st.Ring.Policy.Default.Exact {
		return nil
	}
	return buckets
}

// checkSupports refuses the records of a cluster that has a service or a capability which this one lacks.
func checkSupports(c *view.Cluster, head *rounds.Head) error {
	st := c.Known()
	for _, s := range head.Services {
		svc, known := st.Service(s.Name)
		if !known {
			return wire.Errorf(wire.NotSupported, "the archive has service %q, which this cluster lacks: start its nodes with the primary's program", s.Name)
		}
		if len(svc.Missing) > 0 {
			return wire.Errorf(wire.NotSupported, "%s", st.NotRunning(svc))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(head.Capabilities)) {
		if used, can := head.Capabilities[name], st.Common(name); can < used && name != metadata.MetadataCapability {
			return wire.Errorf(wire.NotSupported, "the primary uses version %d of the capability %s, and this cluster supports %d: upgrade it, or restart it without --hold; "+
				"ringcore cluster capabilities shows which members lack it", used, name, can)
		}
	}
	return nil
}

// beginBase closes a new cluster for an archive's base. It checks twice that the cluster is new: first so that a
// mistake disturbs no caller, and again when nobody can write any more.
func beginBase(ctx context.Context, c *view.Cluster, req *admin.ImportRequest) error {
	if c.Meta.Ring().Policy.Role == ring.Primary {
		if err := checkNew(ctx, c); err != nil {
			return err
		}
	}
	if err := c.Meta.Propose(ctx, metadata.BeginRestore(req.Archive, req.Base, nil)); err != nil {
		return err
	}
	switch at := c.Meta.State().Standby; {
	case at.Begun > req.To:
		return wire.Errorf(wire.Refused, "an unfinished restore has brought records up to segment %d, and this one ends at %d: use a new cluster", at.Begun, req.To)
	case at.Begun > 0:
		return nil
	case !awaitState(ctx, c, roleTimeout, func(st *metadata.State) bool { return st.Ring.Policy.Changed == 0 }):
		return wire.Errorf(wire.Unavailable, "some members have not stopped taking writes yet: see ringcore cluster status")
	}
	err := checkNew(ctx, c)
	if errors.Is(err, &wire.Error{Code: wire.Unmet}) {
		return cmp.Or(c.Meta.Propose(ctx, metadata.Promote(c.Meta.State().Standby)), err)
	}
	return err
}

// checkNew fails with Unmet if a slot has any record. Even a tombstone would hide an older record of the archive.
func checkNew(ctx context.Context, c *view.Cluster) error {
	used, err := c.WithRecords(ctx)
	if len(used) > 0 {
		return wire.Errorf(wire.Unmet, "this cluster has records of service %s, or has had some: an archive is imported into a new cluster, "+
			"or into its own primary after ringcore standby demote. If the program has schedules, start the new cluster with --pause all", slices.Sorted(maps.Keys(used))[0])
	}
	return err
}

// EndImport commits that the announced records have arrived.
func (site *Site) EndImport(ctx context.Context, req admin.ImportEnd) (admin.StandbyView, error) {
	c, err := site.node.Serving()
	if err != nil {
		return admin.StandbyView{}, err
	}
	return Commit(ctx, c, metadata.EndImport(req.Archive, req.URL, req.From, metadata.Segment(req.To), req.Serve))
}

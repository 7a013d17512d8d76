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
	"github.com/ringcore/ringcore/internal/backup/lack"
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
	noted := req.Meta != nil && c.Partial()
	if noted && req.Partial && req.Base == "" {
		err = skipTroubled(ctx, c, &req, &head)
	} else {
		err = cmp.Or(checkRemoved(ctx, c, &req, &head), checkServices(c, &head))
	}
	if err == nil {
		err = checkCapabilities(c, &req, &head)
	}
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
	s, err := Commit(ctx, c, metadata.BeginImport(req.Archive, req.URL, req.To, req.Fixed, buckets, head.Exact))
	if err == nil {
		err = inheritUnknownFields(ctx, c, &head)
	}
	if err != nil || !noted {
		return s, err
	}
	err = noteProgress(ctx, c, &req, &head) // after a commit, this node's State is not stale
	return c.Role(), err
}

// checkRemoved refuses an import while the cluster has a service that the primary has removed.
func checkRemoved(ctx context.Context, c *view.Cluster, req *admin.ImportRequest, head *rounds.Head) error {
	const caution = "this cluster may have the last copy of its records; if they are no longer needed, "
	for _, name := range newlyRemoved(c, req) {
		switch need, err := afterRemoval(ctx, c, name, head); {
		case err != nil:
			return err
		case need == lack.NeedsRemoval:
			return wire.Errorf(wire.Refused, "the primary has removed service %q: "+caution+"remove it here too, and follow again", name)
		case need == lack.NeedsRenewal:
			return wire.Errorf(wire.Refused, "the primary has removed service %q and added it again: "+caution+"do the same here, and follow again", name)
		}
	}
	return nil
}

// newlyRemoved returns req.Removed, unless an earlier try has dealt with those and brought records.
func newlyRemoved(c *view.Cluster, req *admin.ImportRequest) []string {
	if at := c.Meta.State().Standby; at != nil && at.Begun >= req.To {
		return nil
	}
	return req.Removed
}

// afterRemoval returns what the cluster needs once the primary has removed a service; "" if nothing. If the name has
// returned, the service must be empty.
func afterRemoval(ctx context.Context, c *view.Cluster, name string, head *rounds.Head) (lack.Need, error) {
	if _, known := c.Known().Service(name); !known {
		return "", nil
	}
	if _, returned := head.Service(name); !returned {
		return lack.NeedsRemoval, nil
	}
	used, err := c.WithRecords(ctx)
	if svc, _ := c.Known().Service(name); used[name] || len(svc.Idle) > 0 {
		return lack.NeedsRenewal, nil
	}
	return "", err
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

// checkServices refuses the records of a cluster that uses a service which this one lacks.
func checkServices(c *view.Cluster, head *rounds.Head) error {
	st := c.Known()
	for _, s := range head.Services {
		if s.Unused {
			continue
		}
		svc, known := st.Service(s.Name)
		if !known {
			return wire.Errorf(wire.NotSupported, "the archive has service %q, which this cluster lacks: start its nodes with the primary's program", s.Name)
		}
		if len(svc.Missing) > 0 {
			return wire.Errorf(wire.NotSupported, "%s", st.NotRunning(svc))
		}
	}
	return nil
}

// checkCapabilities refuses records that this cluster cannot read, and a lack that it or the caller would pass over.
func checkCapabilities(c *view.Cluster, req *admin.ImportRequest, head *rounds.Head) error {
	st := c.Known()
	lacks := head.Lacks
	if st.Ring.Policy.Role == ring.Standby {
		lacks = slices.Concat(lacks, c.ImportLacks())
	}
	switch {
	case len(lacks) == 0 || req.Meta == nil:
	case !req.Partial || !c.Partial():
		return wire.Errorf(wire.NotSupported, "the import lacks %s: to go on, upgrade this command and all nodes, and start them without a --hold of metadata", lack.Text(lacks))
	}
	delete(head.Capabilities, lack.Capability)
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
	case !awaitState(ctx, c, roleTimeout(c), func(st *metadata.State) bool { return st.Ring.Policy.Changed == 0 }):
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
	if err == nil && req.To.Takeover {
		err = c.Confirm(ctx)
	}
	if err != nil {
		return admin.StandbyView{}, err
	}
	if st := c.Meta.State(); leavesArchive(st, &req) {
		// Another importer may announce the takeover meanwhile, which would fail the promotion unless it is announced already.
		if err := c.Meta.Propose(ctx, metadata.BeginImport(req.Archive, req.URL, req.To.Number, st.Standby.Fixed, nil, false)); err != nil {
			return admin.StandbyView{}, err
		}
		return Commit(ctx, c, metadata.Promote(c.Meta.State().Standby))
	}
	cmd := metadata.EndImport(req.Archive, req.URL, req.From, metadata.Segment(req.To), req.Serve)
	if req.Positions != nil && c.Meta.State().Common(lack.WatermarksCapability) > 0 { // as the primary does
		if !c.Meta.State().WatermarksByService() {
			if err := c.Meta.UseWatermarksByService(ctx); err != nil {
				return admin.StandbyView{}, err
			}
		}
		cmd.Standby.Positions = req.Positions
	}
	return Commit(ctx, c, cmd)
}

// leavesArchive reports whether req is the takeover of a standby that diverges from its archive. That becomes a primary
// without an archive, so no archiver of any release can go on from the takeover.
func leavesArchive(st *metadata.State, req *admin.ImportEnd) bool {
	ownTakeover := req.To.Takeover && req.To.Writer == st.ClusterID
	if !ownTakeover || st.Ring.Policy.Role != ring.Standby {
		return false
	}
	ledger := view.Ledger(st)
	applied := st.Standby.Applied.Number
	return req.To.Number == applied+1 && ledger.Diverges(applied)
}

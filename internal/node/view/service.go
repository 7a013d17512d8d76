package view

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/services/unknownfields/origin"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Services lists the cluster's services by name, and those that members are still deleting.
func (v *View) Services(context.Context) ([]admin.ServiceView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return nil, err
	}
	st := c.Known()
	var list []admin.ServiceView
	for _, svc := range st.Services() {
		list = append(list, c.serviceView(st, svc))
	}
	for name := range st.Removed {
		if _, again := st.Service(name); !again && len(st.Removing(name)) > 0 {
			list = append(list, admin.ServiceView{Name: name, Removed: true, Waiting: st.NamesOf(st.Removing(name))})
		}
	}
	slices.SortFunc(list, func(a, b admin.ServiceView) int { return cmp.Compare(a.Name, b.Name) })
	return list, nil
}

func (c *Cluster) serviceView(st *metadata.State, svc metadata.Service) admin.ServiceView {
	policy := &st.Ring.Policy
	count := policy.Services[svc.Name]
	waiting := st.Removing(svc.Name)
	converts := slices.ContainsFunc(slices.Collect(maps.Values(policy.Buckets)), func(m ring.Mode) bool { return m.Since != 0 })
	if count.Changing() || converts && svc.Name == codec.Service {
		waiting = slices.AppendSeq(waiting, maps.Keys(policy.Pending))
	}
	return admin.ServiceView{
		Name: svc.Name, Replicas: cmp.Or(count.Wanted(), svc.Replicas, st.Wanted()), Follows: svc.Replicas == 0,
		Waiting: slices.Compact(st.NamesOf(waiting)), Nodes: st.NamesOf(svc.Running), Missing: st.NamesOf(svc.Missing),
		Unserved: c.FailingPartitions(st, svc), Blocked: st.Blocked(svc), UnknownFields: origin.UnknownFields(st, svc.Name),
		Removable: !slices.ContainsFunc(svc.Running, c.Live.Up) && st.Common(metadata.MetadataCapability) >= metadata.RemovalVersion,
	}
}

// FailingPartitions counts the partitions in which too few replicas are up and run svc.
func (c *Cluster) FailingPartitions(st *metadata.State, svc metadata.Service) (partitions int) {
	svc.Missing = slices.Concat(svc.Missing, slices.DeleteFunc(slices.Clone(svc.Running), c.Live.Up))
	for p := range ring.Partition(st.Ring.Q()) {
		if !st.Serves(svc, p) {
			partitions++
		}
	}
	return partitions
}

// incompleteServices describes the services that some members do not run.
func (c *Cluster) incompleteServices() (list []admin.ServiceView) {
	st := c.Known()
	for _, svc := range st.Services() {
		if len(svc.Missing) > 0 {
			list = append(list, c.serviceView(st, svc))
		}
	}
	return list
}

// replicaCounts returns the replica count of each of the cluster's services; 0 follows the cluster.
func replicaCounts(services []metadata.Service) map[string]int {
	all := make(map[string]int)
	for _, svc := range services {
		all[svc.Name] = svc.Replicas
	}
	return all
}

// CheckAllRun refuses an action unless all members run all services.
func (c *Cluster) CheckAllRun(action string) error {
	st := c.Known()
	if why := st.NotRunning(st.Services()...); why != "" {
		return wire.Errorf(wire.Refused, "%s needs all services, and %s: ringcore cluster status says what to do", action, why)
	}
	return nil
}

// NoService returns the error for the name of an unknown service.
func NoService(name string) error {
	return wire.Errorf(wire.NotFound, "there is no service %q: ringcore service list shows the names", name)
}

// Buckets lists the buckets with custom properties.
func (v *View) Buckets(context.Context) ([]admin.BucketView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return nil, err
	}
	buckets := c.Meta.State().Buckets
	var list []admin.BucketView
	for _, name := range slices.Sorted(maps.Keys(buckets)) {
		list = append(list, admin.BucketView{Bucket: name, BucketProps: buckets[name]})
	}
	return list, nil
}

// Bucket tells the properties of a bucket.
func (v *View) Bucket(_ context.Context, name string) (wire.BucketProps, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return wire.BucketProps{}, err
	}
	return c.Meta.State().Bucket(name), nil
}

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

// WithRecords returns the services that have records or tombstones, and an error if there may be more.
func (c *Cluster) WithRecords(ctx context.Context) (map[string]bool, error) {
	sizes := c.askSizes(ctx)
	used := make(map[string]bool)
	for _, node := range sizes {
		for service, slots := range node {
			for _, size := range slots {
				if size.Records > 0 {
					used[service] = true
				}
			}
		}
	}
	for _, id := range c.others() {
		if _, answered := sizes[id]; !answered {
			return used, wire.Errorf(wire.Unavailable, "%s does not answer, and may have records: start it, or remove it from the cluster", c.Name(id))
		}
	}
	return used, nil
}

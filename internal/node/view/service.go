package view

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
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
	count, waiting := policy.Services[svc.Name], st.Removing(svc.Name)
	converts := slices.ContainsFunc(slices.Collect(maps.Values(policy.Buckets)), func(m ring.Mode) bool { return m.Since != 0 })
	if count.Changing() || converts && svc.Name == codec.Service {
		waiting = slices.AppendSeq(waiting, maps.Keys(policy.Pending))
	}
	return admin.ServiceView{
		Name: svc.Name, Replicas: cmp.Or(count.Wanted(), svc.Replicas, st.Wanted()), Follows: svc.Replicas == 0,
		Waiting: slices.Compact(st.NamesOf(waiting)), Nodes: st.NamesOf(svc.Running), Missing: st.NamesOf(svc.Missing),
		Unserved: c.failing(st, svc), Blocked: st.Blocked(svc),
		Removable: !slices.ContainsFunc(svc.Running, c.Live.Up) && st.Common(metadata.MetadataCapability) >= metadata.RemovalVersion,
	}
}

// failing counts the partitions in which too few replicas are up and run svc.
func (c *Cluster) failing(st *metadata.State, svc metadata.Service) (partitions int) {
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

// replicas returns the replica count of each of the cluster's services; 0 follows the cluster.
func (c *Cluster) replicas() map[string]int {
	all := make(map[string]int)
	for _, svc := range c.Known().Services() {
		all[svc.Name] = svc.Replicas
	}
	return all
}

// allRun refuses an action unless all members run all services.
func (c *Cluster) allRun(action string) error {
	st := c.Known()
	if why := st.NotRunning(st.Services()...); why != "" {
		return wire.Errorf(wire.Refused, "%s needs all services, and %s: ringcore cluster status says what to do", action, why)
	}
	return nil
}

func noService(name string) error {
	return wire.Errorf(wire.NotFound, "there is no service %q: ringcore service list shows the names", name)
}

// serviceChange returns the change that gives a service n replicas. It registers the service first, which
// an upgraded cluster has not done.
func (c *Cluster) serviceChange(ctx context.Context, name string, n int) (metadata.Change, error) {
	change := metadata.Change{Kind: metadata.ChangeService, Service: name, Number: n}
	have, known := c.replicas()[name]
	switch {
	case !known:
		return change, noService(name)
	case name == codec.Service:
		return change, wire.Errorf(wire.Refused, "service %s has as many replicas as the cluster: run ringcore cluster set replicas %d", name, n)
	}
	if err := c.checkService(ctx, change); err != nil {
		return change, err
	}
	return change, c.Meta.Propose(ctx, metadata.Register(map[string]int{name: have}))
}

// checkService checks what the metadata cannot about a change of a service, when it is staged and when it
// is committed. It accepts all other changes.
func (c *Cluster) checkService(ctx context.Context, change metadata.Change) error {
	switch change.Kind {
	case metadata.ChangeService:
		const action = "changing a service's replicas"
		return cmp.Or(c.allRun(action), c.allAnswer(ctx, action))
	case metadata.ChangeRemoveService:
		st := c.Known()
		svc, known := st.Service(change.Service)
		if !known {
			return noService(change.Service)
		}
		if live := slices.DeleteFunc(svc.Running, func(id ring.NodeID) bool { return !c.Answers(ctx, id) }); len(live) > 0 {
			return wire.Errorf(wire.Refused, "service %s is still running on %s, and would be registered again: first restart each node with a program that does not have it",
				svc.Name, strings.Join(st.NamesOf(live), ", "))
		}
	}
	return nil
}

// removalLosses describes what the removals of services among changes delete.
func (c *Cluster) removalLosses(st *metadata.State, changes []metadata.Change, reports map[ring.NodeID]nodeSizes) (lost []string) {
	for _, change := range changes {
		if change.Kind != metadata.ChangeRemoveService {
			continue
		}
		svc, _ := st.Service(change.Service)
		holders := slices.Concat(svc.Running, svc.Idle)
		text := fmt.Sprintf("DATA LOSS: service %s is deleted for good, with %s on %s",
			svc.Name, sizeOfService(svc.Name, reports), cmp.Or(strings.Join(st.NamesOf(holders), ", "), "all members"))
		if silent := slices.DeleteFunc(holders, func(id ring.NodeID) bool { return reports[id] != nil }); len(silent) > 0 {
			text += fmt.Sprintf(" (not counted, and deleted when they are back: the records on %s)", strings.Join(st.NamesOf(silent), ", "))
		}
		lost = append(lost, text)
	}
	return lost
}

// sizeOfService adds up the largest reported copy of each partition.
func sizeOfService(name string, reports map[ring.NodeID]nodeSizes) string {
	largest := make(map[ring.Partition]host.SlotSize)
	for _, report := range reports {
		for p, size := range report[name] {
			if size.Records > largest[p].Records {
				largest[p] = size
			}
		}
	}
	var sum host.SlotSize
	for _, size := range largest {
		sum.Records += size.Records
		sum.Bytes += size.Bytes
	}
	return fmt.Sprintf("all copies of about %d records (%d bytes)", sum.Records, sum.Bytes)
}

// allAnswer refuses an action unless every member with slots answers.
func (c *Cluster) allAnswer(ctx context.Context, action string) error {
	for _, id := range c.Meta.Ring().Nodes() {
		if !c.Answers(ctx, id) {
			return wire.Errorf(wire.Refused, "%s needs the data of all members, and %s cannot be reached: start it, or force-remove it if it is lost", action, c.name(id))
		}
	}
	return nil
}

// conversionWait limits how long a change of a bucket waits for its conversion, which goes on regardless.
const conversionWait = 4 * time.Second

// awaitConversion waits briefly until all live members have converted their slots.
func (c *Cluster) awaitConversion(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, conversionWait)
	defer cancel()
	_, _ = c.Meta.Await(ctx, func(st *metadata.State) bool { // the others may take longer
		return !slices.ContainsFunc(slices.Collect(maps.Keys(st.Ring.Policy.Pending)), c.Live.Up)
	})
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

// SetBucket changes a bucket's properties, and waits a few seconds for all live members to
// apply them.
func (v *View) SetBucket(ctx context.Context, name string, change wire.BucketChange) (wire.BucketProps, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return wire.BucketProps{}, err
	}
	if !utf8.ValidString(name) { // metadata is JSON, in which invalid names would collide
		return wire.BucketProps{}, wire.Errorf(wire.BadRequest, "bucket %q cannot have properties of its own: its name is not UTF-8", name)
	}
	if st := c.Meta.State(); !st.Exact(name) && st.Bucket(name).With(&change).IsExact(st.Ring.Policy.Default.Exact) {
		if err := c.allAnswer(ctx, "making a bucket exact"); err != nil {
			return wire.BucketProps{}, err
		}
	}
	if err := c.Meta.Propose(ctx, metadata.Bucket(name, change)); err != nil {
		return wire.BucketProps{}, err
	}
	c.awaitConversion(ctx)
	c.awaitEpoch(ctx, c.epoch())
	return c.Meta.State().Bucket(name), nil
}

// awaitEpoch waits briefly until all live members have reached epoch. A member that misses it
// catches up when it returns.
func (c *Cluster) awaitEpoch(ctx context.Context, epoch uint64) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	for _, id := range c.others() {
		for c.Live.Up(id) && c.epochOf(ctx, id, wire.OpRing) < epoch {
			if !system.Sleep(ctx, 5*time.Millisecond) {
				return
			}
		}
	}
}

// epochOf returns the epoch of a member's reply to op; 0 if it does not answer.
func (c *Cluster) epochOf(ctx context.Context, id ring.NodeID, op wire.Op) uint64 {
	f, err := c.Peers.Call(ctx, id, wire.Header{Op: op, Epoch: c.epoch()}, nil)
	if err != nil {
		return 0
	}
	return f.Epoch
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

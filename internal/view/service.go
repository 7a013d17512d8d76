package view

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Services lists this node's services by name.
func (v *View) Services(context.Context) ([]admin.ServiceView, error) {
	c, err := v.node.Cluster()
	if err != nil {
		return nil, err
	}
	st, replicas := c.Meta.State(), c.Vnodes.Replicas()
	policy := &st.Ring.Policy
	converts := slices.ContainsFunc(slices.Collect(maps.Values(policy.Buckets)), func(m ring.Mode) bool { return m.Since != 0 })
	var list []admin.ServiceView
	for _, name := range slices.Sorted(maps.Keys(replicas)) {
		count := policy.Services[name]
		sv := admin.ServiceView{Name: name, Replicas: cmp.Or(count.Wanted(), replicas[name], st.Wanted()), Follows: replicas[name] == 0}
		if count.Changing() || converts && name == codec.Service {
			for id := range policy.Pending {
				sv.Waiting = append(sv.Waiting, st.NameOf(id))
			}
			slices.Sort(sv.Waiting)
		}
		list = append(list, sv)
	}
	return list, nil
}

// serviceChange returns the change that gives a service n replicas. It registers the service first, which
// an upgraded cluster has not done.
func (c *Cluster) serviceChange(ctx context.Context, name string, n int) (metadata.Change, error) {
	change := metadata.Change{Kind: metadata.ChangeService, Service: name, Number: n}
	have, known := c.Vnodes.Replicas()[name]
	switch {
	case !known:
		return change, wire.Errorf(wire.NotFound, "there is no service %q: ringcore service list shows the names", name)
	case name == codec.Service:
		return change, wire.Errorf(wire.Refused, "service %s has as many replicas as the cluster: run ringcore cluster set replicas %d", name, n)
	}
	if err := c.allAnswer(ctx, "changing a service's replicas"); err != nil {
		return change, err
	}
	return change, c.Meta.Propose(ctx, metadata.Register(map[string]int{name: have}))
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
	for {
		changed := c.Meta.Changed()
		if !slices.ContainsFunc(slices.Collect(maps.Keys(c.Meta.Ring().Policy.Pending)), c.Live.Up) {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

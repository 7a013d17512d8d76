package testcluster

import (
	"errors"
	"fmt"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/node"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// LeaderOf returns the node that runs the commands of a key in any exact service, or in one with a single replica.
func (c *Cluster) LeaderOf(service, bucket, key string) (leader *node.Node) {
	c.t.Helper()
	Eventually(c.t, fmt.Sprintf("the key %q of %s has a leader", key, service), func() error {
		c.t.Helper()
		why := errors.New("no node that runs has the service")
		for _, n := range c.Nodes() {
			parts := n.Parts()
			if parts == nil {
				continue
			}
			info, ok := parts.Vnodes.Service(wire.ServiceID(service))
			if !ok {
				continue
			}
			if slots := parts.Meta.Ring().Replicas(n.Locate(bucket, []byte(key)), info.N); len(slots) == 1 {
				leader, why = c.find(func(n *node.Node) bool { return n.Info().ID == slots[0].Node }), errors.New("its only replica is down")
			} else if !info.IsExact(bucket) {
				c.t.Fatalf("the key %q of %s has no leader: the service or the bucket is not exact", key, service)
			} else {
				leader, why = c.elect(n, service, wire.Call{Bucket: bucket, Key: []byte(key)})
			}
			if leader != nil {
				return nil
			}
		}
		return why
	})
	return leader
}

// elect sends an empty batch of commands through a node. That needs a confirmed leader and runs nothing. It returns
// the leader of the newest term.
func (c *Cluster) elect(through *node.Node, service string, call wire.Call) (leader *node.Node, err error) {
	call.Flags = wire.CallBatch
	if _, err := through.Command(c.t.Context(), service, call); err != nil {
		return nil, err
	}
	p, term := through.Locate(call.Bucket, call.Key), uint64(0)
	for _, n := range c.Nodes() {
		if parts := n.Parts(); parts != nil {
			groups, _ := parts.Vnodes.Groups()
			for _, g := range groups {
				if g.Service == service && g.Partition == p && g.Leads && g.Term >= term {
					leader, term = n, g.Term
				}
			}
		}
	}
	if leader == nil {
		return nil, errors.New("its leader has just stepped down")
	}
	return leader, nil
}

// find returns the first running node that is accepted; nil if there is none.
func (c *Cluster) find(accept func(*node.Node) bool) *node.Node {
	for _, n := range c.Nodes() {
		if accept(n) {
			return n
		}
	}
	return nil
}

// Leader is LeaderOf a key in Bucket of the key/value service.
func (c *Cluster) Leader(key string) *node.Node {
	c.t.Helper()
	return c.LeaderOf(codec.Service, Bucket, key)
}

package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
)

// stragglerWait is how long the other seeds may still answer after one has named its cluster.
const stragglerWait = time.Second

// seed is an address in --join, and what the node there has said of itself.
type seed struct {
	addr string
	node introduceReply
	err  error // why it has not answered
}

func (s seed) isSilent() bool   { return s.err != nil }
func (s seed) hasCluster() bool { return s.node.ClusterID != "" }
func (s seed) refuses() bool    { return dataplane.IsUntrusted(s.err) || definitive(s.err, false) }

// seedList holds the answers of seeds, in the order of their addresses.
type seedList []seed

func sortedSet(addrs []string) []string { return slices.Compact(slices.Sorted(slices.Values(addrs))) }

// askSeeds asks the nodes at all addresses at once who they are.
func (n *Node) askSeeds(ctx context.Context, addrs []string, timeout time.Duration) seedList {
	who := n.stranger()
	ctx, limit := withPatience(ctx, &who, timeout)
	defer limit.stop()
	hurry := sync.OnceFunc(func() { limit.setFloor(min(timeout, stragglerWait)) })

	addrs = sortedSet(addrs)
	seeds := make(seedList, len(addrs))
	var asking sync.WaitGroup
	for i, addr := range addrs {
		asking.Go(func() {
			node, err := introduceTo(ctx, addr, who, wire.Introduction{})
			if err != nil && ctx.Err() != nil {
				err = errors.New("no answer in time")
			}
			seeds[i] = seed{addr, node, err}
			if seeds[i].hasCluster() {
				hurry()
			}
		})
	}
	asking.Wait()
	return seeds
}

func (l seedList) those(wanted func(seed) bool) seedList {
	return slices.DeleteFunc(slices.Clone(l), func(s seed) bool { return !wanted(s) })
}

func (l seedList) addrs() (all []string) {
	for _, s := range l {
		all = append(all, s.addr)
	}
	return all
}

// String lists the seeds, each with its error or its cluster.
func (l seedList) String() string {
	var all []string
	for _, s := range l {
		if s.isSilent() {
			all = append(all, fmt.Sprintf("%s (%v)", s.addr, s.err))
		} else {
			all = append(all, fmt.Sprintf("%s at %s (cluster %s)", s.node.Name, s.addr, s.node.ClusterID))
		}
	}
	return strings.Join(all, ", ")
}

// seedsToJoin returns those of addrs through which a new node can join. The error says what it has to wait for, or is
// definitive.
func (n *Node) seedsToJoin(ctx context.Context, addrs []string) ([]string, error) {
	seeds := n.askSeeds(ctx, addrs, joinTimeout)
	members := seeds.those(seed.hasCluster)
	if slices.ContainsFunc(members, func(s seed) bool { return s.node.ClusterID != members[0].node.ClusterID }) {
		return nil, fmt.Errorf("the seeds belong to different clusters: %v. This node joins when only one of the clusters answers; %s", members, twoClustersAdvice)
	}
	if len(members) > 0 {
		return members.addrs(), nil
	}
	silent := seeds.those(seed.isSilent)
	// If any node accepts this one, if only itself, the fault may be the other's.
	if refusing := silent.those(seed.refuses); len(refusing) > 0 && len(silent) == len(seeds) {
		return nil, wire.Errorf(wire.Refused, "%v", refusing[0].err)
	}
	if err := n.checkNotCalled(); err != nil {
		return nil, errors.New(err.Message)
	}
	if len(silent) > 0 {
		return nil, fmt.Errorf("waiting for the seeds that do not answer: %v. Start them, and if the cluster is new, then %s", silent, n.initAdvice())
	}
	return nil, fmt.Errorf("no seed has a cluster. If they had one, start them with their former data directories. To create a new cluster, %s", n.initAdvice())
}

// withoutSelf returns the addresses at which this node does not answer. Its own refusal would end its join.
func (n *Node) withoutSelf(ctx context.Context, addrs []string) []string {
	if len(n.cfg.Join) == 0 {
		return addrs
	}
	return n.askSeeds(ctx, addrs, stragglerWait).those(func(s seed) bool { return s.node.NodeID != string(n.nodeID) }).addrs()
}

// checkSeeds refuses the start of a node that is a cluster of its own, while its seeds belong to another, or to a later
// version of its own. It would answer that cluster's clients without their data. A node that has other members starts in
// any case, and warns.
func (n *Node) checkSeeds(ctx context.Context) error {
	st, err := newestState(n.dir.cluster(n.id.ClusterID), nil)
	if err != nil || st == nil || !n.isAloneIn(st) {
		return err
	}
	members := n.askSeeds(ctx, n.cfg.Join, 500*time.Millisecond).those(seed.hasCluster)
	if len(members) == 0 || slices.ContainsFunc(members, func(s seed) bool { return s.node.ClusterID == n.id.ClusterID }) {
		return n.checkNotSetBack(ctx, st, members)
	}
	return fmt.Errorf("the data directory %s belongs to cluster %s, of which this node is the only member, and --join names %v. "+
		"Keep the directory: no other node has its data. To serve that data, start without --join. To join the other cluster, "+
		"start with another, empty data directory%s",
		n.dir.path, n.id.ClusterID, members, n.joinAdvice(members[0].addr))
}

// joinAdvice is the clause on joining seed by a command. It is empty if no command can reach this node.
func (n *Node) joinAdvice(seed string) string {
	if n.cfg.HTTPAddr == off {
		return ""
	}
	return "; a running node without data can also be told to: ringcore cluster join " + seed + " --commit" + n.endpoint()
}

package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Nodes that all have --join wait until an operator has one of them create (found) the cluster:
//
//	any waiting node ─ checks the seeds ─▶ the first seed ─ checks them again ─▶ creates the cluster; the others join it
//
// All seeds must have the same list, so every request reaches the same node, which creates at most one cluster.

const (
	initAskTimeout  = 3 * time.Second // for the seeds' answers
	initJoinTimeout = 4 * time.Second // for the joins that follow
)

// initListen is how long the first seed listens for the members of an existing cluster, before it creates one.
const initListen = callEvery + time.Second

// clusterShape holds the settings that count only when a cluster is created.
type clusterShape struct {
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"`
	Buckets    string `json:"buckets,omitempty"`
}

func (c *Config) shape() clusterShape { return clusterShape{c.Partitions, c.Replicas, c.Buckets} }

func (s clusterShape) String() string {
	return fmt.Sprintf("--partitions %d --replicas %d --buckets %q", s.Partitions, s.Replicas, s.Buckets)
}

// InitCluster implements ringcore.Node.InitCluster.
func (n *Node) InitCluster(ctx context.Context) (admin.InitView, error) {
	if n.hasCluster() {
		c, err := n.cluster()
		if err != nil {
			return admin.InitView{}, err
		}
		return admin.InitView{ClusterID: c.clusterID}, nil
	}
	seeds := n.askSeeds(ctx, n.seeds, initAskTimeout)
	if refusal := n.checkInit(seeds); refusal != nil {
		if slices.ContainsFunc(seeds, seed.hasCluster) && n.awaitJoins(ctx, nil) { // another request was faster
			return n.InitCluster(ctx)
		}
		return admin.InitView{}, refusal
	}
	founder, err := askIntroduction(ctx, seeds[0].addr, n.stranger(), introduceRequest{Init: true})
	if errors.Is(err, &wire.Error{Code: wire.Refused}) {
		return admin.InitView{}, err
	}
	if err != nil || founder.ClusterID == "" {
		return admin.InitView{}, wire.Errorf(wire.Maybe, "%s was asked to create the cluster, and has not confirmed it (%v): it is safe to ask again", seeds[0].node.Name, err)
	}
	n.awaitJoins(ctx, seeds) // those that are late keep trying
	return admin.InitView{ClusterID: founder.ClusterID, Created: founder.Created}, nil
}

// checkInit says why a new cluster might not be the only one of these seeds.
func (n *Node) checkInit(seeds seedList) *wire.Error {
	refuse := func(format string, args ...any) *wire.Error {
		return wire.Errorf(wire.Refused, "no cluster was created: "+format, args...)
	}
	if members := seeds.those(seed.hasCluster); len(members) > 0 {
		return refuse("there is one already, with %v. The log of %s says why it has not joined", members, n.cfg.Name)
	}
	if silent := seeds.those(seed.isSilent); len(silent) > 0 {
		return refuse("these seeds do not answer, and may have one: %v. Start them, and ask again", silent)
	}
	if err := n.checkNotCalled(); err != nil {
		return refuse("%s", err.Message)
	}
	named := make(map[string]seed)
	for _, s := range seeds {
		namesake, taken := named[s.node.Name]
		switch {
		case len(s.node.Seeds) == 0:
			return refuse("%s at %s runs a release that cannot take part: upgrade it", s.node.Name, s.addr)
		case !slices.Equal(s.node.Seeds, n.seeds):
			return refuse("%s has --join %s, and %s has --join %s: start all nodes with the same list, which includes the seeds themselves",
				n.cfg.Name, strings.Join(n.seeds, ","), s.node.Name, strings.Join(s.node.Seeds, ","))
		case s.node.Shape != n.cfg.shape():
			return refuse("%s has %v, and %s has %v: start all nodes with the same settings", n.cfg.Name, n.cfg.shape(), s.node.Name, s.node.Shape)
		case taken && namesake.node.NodeID != s.node.NodeID:
			return refuse("the nodes at %s and %s are both called %s: give each its own --name", namesake.addr, s.addr, s.node.Name)
		}
		named[s.node.Name] = s
	}
	return nil
}

// awaitJoins waits a few seconds until this node and the seeds are members, and reports whether they are.
func (n *Node) awaitJoins(ctx context.Context, seeds seedList) bool {
	ctx, cancel := context.WithTimeout(ctx, initJoinTimeout)
	defer cancel()
	if n.Ready(ctx) != nil {
		return false
	}
	c, err := n.cluster()
	if err != nil {
		return false
	}
	isLate := func(s seed) bool {
		m, ok := c.meta.State().Member(ring.NodeID(s.node.NodeID))
		return !ok || m.Status == metadata.StatusJoining
	}
	for {
		changed := c.meta.Changed()
		if !slices.ContainsFunc(seeds, isLate) {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// initAsFirstSeed creates the cluster, unless this node has got one meanwhile.
func (n *Node) initAsFirstSeed(ctx context.Context) (admin.InitView, error) {
	seeds := n.askSeeds(ctx, n.seeds, initAskTimeout)
	n.entering.Lock()
	defer n.entering.Unlock()
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	if n.closed {
		return admin.InitView{}, wire.Errorf(wire.ShuttingDown, "the node is stopping")
	}
	if n.hasCluster() {
		return admin.InitView{ClusterID: n.id.ClusterID}, nil
	}
	if refusal := n.checkInit(seeds); refusal != nil {
		return admin.InitView{}, refusal
	}
	if len(seeds) == 0 || seeds[0].node.NodeID != string(n.nodeID) {
		return admin.InitView{}, wire.Errorf(wire.Refused, "no cluster was created: an address in --join leads to several nodes. List each node by its own address")
	}
	if err := n.createCluster(); err != nil {
		n.fail(err)
		return admin.InitView{}, err
	}
	return admin.InitView{ClusterID: n.id.ClusterID, Created: true}, nil
}

// createCluster makes this node a cluster of one. It serves and admits others only once node.json says so.
// n.lifecycle is held.
func (n *Node) createCluster() error {
	first := n.cfg.birth(n.self())
	if err := n.openCore(first.ClusterID, first); err != nil {
		return err
	}
	n.id.ClusterID = first.ClusterID
	n.id.Join = nil
	if err := n.dir.save(n.id); err != nil {
		return err
	}
	n.member.Store(true)
	n.joining.Store(false)
	n.notify()
	n.log.Info("cluster born", "cluster", first.ClusterID, "partitions", n.cfg.Partitions, "replicas", n.cfg.Replicas)
	return nil
}

// initAdvice says how to ask this node to create the cluster.
func (n *Node) initAdvice() string {
	if n.cfg.HTTPAddr == off {
		return "call Node.InitCluster once, or restart this node with an HTTP port (its Config.HTTPAddr is off) and run the command that it then logs"
	}
	command := "run: ringcore cluster init" + n.endpoint()
	if n.tls != nil {
		command += " --certs-dir DIR, where DIR has an administrator's certificate"
	}
	return command
}

// preJoin answers other nodes while this one has no cluster.
type preJoin struct {
	n     *Node
	begun time.Time
}

// Serve says who the node is, and creates the cluster if it is asked to.
func (p preJoin) Serve(r *dataplane.Request) {
	switch r.Op {
	case wire.OpIntroduce:
		var req introduceRequest
		_ = json.Unmarshal(r.Body, &req) // the caller need not say anything
		p.n.foreign.noteCall(req.Introduction)
		if !req.Init {
			p.introduce(r, admin.InitView{})
		} else if !p.n.tasks.Go(func() { p.serveInit(r) }) {
			r.Reply(wire.ShuttingDown, 0, nil)
		}
	case wire.OpJoin:
		r.Reply(wire.Conflict, 0, []byte(joiningItself))
	default:
		r.Reply(wire.NotSupported, 0, unknownOp(r.Op))
	}
}

func (p preJoin) serveInit(r *dataplane.Request) {
	system.Sleep(p.n.ctx, initListen-time.Since(p.begun))
	cluster, err := p.n.initAsFirstSeed(p.n.ctx)
	if err != nil {
		e := asWireError(err)
		r.Reply(e.Code, 0, []byte(e.Message))
		return
	}
	p.introduce(r, cluster)
}

func (p preJoin) introduce(r *dataplane.Request, cluster admin.InitView) {
	self := p.n.self()
	me := introduceReply{Introduction: introductionOf(&self), Incarnation: self.Incarnation, Seeds: p.n.seeds, Shape: p.n.cfg.shape(), Created: cluster.Created}
	me.ClusterID = cluster.ClusterID
	body, err := json.Marshal(me)
	if err != nil {
		r.Reply(wire.Internal, 0, []byte(err.Error()))
		return
	}
	r.Reply(wire.OK, 0, body)
}

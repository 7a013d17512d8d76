package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/network"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/gateway"
)

// Open starts a node in cfg.Dir: it resumes the cluster that it belongs to, or
// makes one of its own, or, with cfg.Join, begins to join another in the
// background; see Ready. Close stops it.
func Open(ctx context.Context, cfg Config) (*Node, error) {
	return OpenIn(ctx, cfg, Env{Off: fastpath.From(ctx)})
}

// OpenIn is Open with parts of the node's surroundings replaced.
func OpenIn(ctx context.Context, cfg Config, env Env) (*Node, error) {
	env.Network = network.OrOS(env.Network)
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	caps, err := cfg.capabilities()
	if err != nil {
		return nil, err
	}
	dir, err := openDir(cfg.Dir)
	if err != nil {
		return nil, err
	}
	tail := new(admin.LogTail)
	n := &Node{
		cfg:     cfg,
		env:     env,
		dir:     dir,
		caps:    caps,
		changed: make(chan struct{}),
		newer:   make(chan newerGeneration, 1),
		done:    make(chan struct{}),
		started: make(chan struct{}),
	}
	n.handle.node = n
	n.startPauses.Store(new(cfg.pausedServices()))
	n.log = n.logger(tail.Handler(cfg.Logger.Handler()))
	n.handlers = contain.New(contain.Config{Logger: n.log, HandlerLimit: cfg.HandlerLimit, TaskLimit: cfg.TaskLimit, Witness: n.env.Witness})
	n.guard = n.newGuard()
	n.operator = newOperator(n, tail)
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.subscriptions, n.endSubscriptions = context.WithCancel(context.Background())
	err = n.start(ctx)
	close(n.started)
	if err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

func (n *Node) start(ctx context.Context) error {
	if err := n.loadIdentity(); err != nil {
		return err
	}
	n.rememberDeaths()
	n.setLimits()
	var err error
	if n.gateway, err = gateway.New(n, n.cfg.Services, n.budget); err != nil {
		return err
	}
	n.awaitNames(ctx)
	if err := n.loadTLS(ctx); err != nil {
		return err
	}
	ln, err := n.listenNodeAddr(ctx)
	if err != nil {
		return err
	}
	n.listener = n.tls.listener(ln, dataplane.PlainRefusal())
	n.boundTo(ln.Addr().String())
	if err := n.listeners.listen(ctx, n); err != nil {
		return err
	}
	if n.id.ClusterID == "" {
		self := n.self()
		n.preJoin = dataplane.NewServer(dataplane.ServerConfig{
			Identity:  dataplane.Identity{NodeID: self.ID, Addr: self.Addr, Trust: n.tls.trust()},
			Strangers: preJoin{n, time.Now()},
			Auth:      n.guard,
			Budget:    n.budget,
			Logger:    n.log,
		})
	}
	if n.id.ClusterID != "" && n.id.Join == nil {
		if err := n.replaceLostState(ctx); err != nil {
			return err
		}
	}
	if n.id.ClusterID != "" && n.id.Join == nil && len(n.cfg.Join) > 0 {
		if err := n.checkSeeds(ctx); err != nil {
			return err
		}
	}
	if n.id.SetBack != nil { // the operator has left --join out, or has mended the directory
		n.noteSetBack(nil)
	}
	if err := n.openCluster(); err != nil {
		return err
	}
	n.tasks.Go(n.accept)
	n.tasks.Go(n.followGenerations)
	n.tasks.Go(n.resolveTransactions)
	n.listeners.serve(n)
	return nil
}

// loadIdentity loads and checks node.json, and increments the incarnation.
func (n *Node) loadIdentity() error {
	id, err := n.dir.load(n.cfg.Name)
	if err != nil {
		return err
	}
	if id.Left && id.Forced {
		return forceRemovedError(id.Name, n.dir.path)
	}
	if id.Left {
		return fmt.Errorf("node %s (%s) has left its cluster, and its id is never admitted again: %s", id.Name, id.NodeID, newNodeAdvice(n.dir.path))
	}
	if id.Outlived != "" {
		return staleError(n.dir.path, id.Outlived)
	}
	storage := cmp.Or(n.cfg.Storage, "disk")
	if id.Storage != "" && id.Storage != storage {
		return fmt.Errorf("this node keeps its records on %s, not %s: start it with --storage %s. To change the storage, replace the node with a new one", id.Storage, storage, id.Storage)
	}
	id.Name = n.cfg.Name
	id.Storage = storage
	id.Incarnation++
	if id.ClusterID == "" && len(n.cfg.Join) > 0 {
		id.Join = &joinIntent{Seeds: n.cfg.Join}
	}
	if id.Join != nil {
		n.seeds = sortedSet(id.Join.Seeds)
	}
	n.id = id
	n.nodeID = id.NodeID
	n.incarnation = id.Incarnation
	n.member.Store(id.ClusterID != "")
	return n.dir.save(id)
}

// openCluster resumes a pending join, opens the node's cluster, or creates a new one.
func (n *Node) openCluster() error {
	n.lifecycle.Lock()
	defer n.lifecycle.Unlock()
	if n.id.Join != nil {
		n.joining.Store(true)
		n.tasks.Go(n.resumeJoin)
		return nil
	}
	if n.id.ClusterID != "" {
		return n.openCore(n.id.ClusterID, nil)
	}
	return n.createCluster()
}

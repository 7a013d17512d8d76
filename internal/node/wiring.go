package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/socket"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/node/indexes"
	"github.com/ringcore/ringcore/internal/node/resize"
	"github.com/ringcore/ringcore/internal/node/view"
	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/services/unknownfields/origin"
	"github.com/ringcore/ringcore/internal/tracing"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// openCore opens a cluster with first as its initial State, or from disk if first is nil. n.lifecycle is
// held.
func (n *Node) openCore(clusterID string, first *metadata.State) error {
	c := &core{n: n, clusterID: clusterID, self: n.self(), staged: n.id.Home != "", caps: capabilities{own: n.caps}}
	c.registry = &registry{c: c, heard: make(map[ring.NodeID]metadata.Inventory)}
	c.brake.c = c
	c.strangerCalled = make(chan struct{}, 1)
	c.zones.Publish = c.publishNotes
	c.trips = new(roundtrip.Table)
	c.ctx, c.cancel = context.WithCancel(tracing.Suppress(context.Background()))
	if err := c.open(first); err != nil {
		return errors.Join(err, c.close())
	}
	n.core.Store(c)
	n.notify()
	return nil
}

// closeCore closes the current core, before another is opened. n.lifecycle is held.
func (n *Node) closeCore(c *core) {
	n.core.Store(nil)
	if err := c.close(); err != nil {
		n.log.Warn("cluster not closed cleanly", "cluster", c.clusterID, "err", err)
	}
}

func (c *core) open(first *metadata.State) error {
	dir := c.n.dir.cluster(c.clusterID)
	who := dataplane.Identity{ClusterID: c.clusterID, NodeID: c.self.ID, Addr: c.self.Addr, Network: measuredNetwork{c.n.env.Network, c.trips}}
	if err := makeClusterFolder(dir); err != nil {
		return err
	}
	folder := datadir.Hold(dir)
	st, err := newestState(dir, first)
	if err != nil {
		return err
	}
	if st != nil {
		c.generation = st.Generation()
		who.Generation = c.generation
	}
	if err := c.openTrust(st); err != nil {
		return err
	}
	who.Trust = c.trust.Trust
	c.book = openBook(filepath.Join(dir, "peers.json"), c.n.log)
	c.openClocks(dir)
	c.openTransport(who)
	if err := c.openMetadata(dir, who, first); err != nil {
		return err
	}
	if err := c.openGossip(who); err != nil {
		return err
	}
	fresh := first != nil && c.n.id.ClusterID != c.clusterID // else only the metadata is new
	c.peers.AwaitTime(c.ctx)                                 // before anything is stamped
	c.followDeaths()
	c.openTries(first)
	if c.n.cfg.AcceptLoss {
		c.awaitLoneElection()
	}
	m, err := c.openHost(fresh)
	if err != nil {
		return err
	}
	c.useHost(m)
	if first == nil && c.n.cfg.Storage == "memory" {
		c.indexes.NoteEmptyRestart(c.meta.State())
	}
	c.registry.start()
	c.openRouter()
	c.n.gateway.Meter(c.router)
	c.openResizer()
	c.openAlarms(dir)
	c.openView()
	if c.n.tls != nil {
		c.view.TLS = c.n.tls.status
		c.tasks.Go(c.recordKey)
		c.tasks.Go(c.disconnectRemoved)
	}
	c.contact.begun = time.Now()
	c.tasks.Go(c.makeContact)
	c.startLeadCheck()
	c.tasks.Go(c.discoverMembers)
	c.tasks.Go(c.watchSeeds)
	c.tasks.Go(c.watchState)
	c.tasks.Go(c.followPolicy)
	c.tasks.Go(c.home.follow)
	c.tasks.Go(c.watchStorage)
	c.tasks.Go(func() { c.watchFiles(folder) })
	c.tasks.Go(c.watchTransfers)
	c.tasks.Go(c.watchPace)
	c.tasks.Go(func() { watermarks{c}.watchLacks(c.ctx) })
	c.tasks.Go(c.brake.follow)
	c.tasks.Go(func() { c.indexes.Run(c.ctx, c.view, c.registry.declare) })
	c.n.operator.Observe(c.view, dir)
	c.resizing.Go(func() { c.resizer.Run(c.ctx) })
	return nil
}

func makeClusterFolder(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("make the cluster's folder: %w", err)
	}
	return nil
}

// newestState is the State that metadata will open with; nil if there is none.
func newestState(dir string, first *metadata.State) (*metadata.State, error) {
	st, err := metadata.Load(dir)
	if err != nil {
		return nil, fmt.Errorf("open the cluster's metadata: %w", err)
	}
	if st == nil || first != nil && first.Epoch > st.Epoch {
		st = first
	}
	return st, nil
}

func (c *core) openClocks(dir string) {
	c.clocks = dataplane.NewClocks(c.n.cfg.Now)
	c.clocks.Timeline().SkipWith(c.n.env.Skips)
	c.clocks.Timeline().EnableIf(func() bool { return c.capability(clustertime.Capability) > 0 })
	horizon := &horizonFile{path: filepath.Join(dir, "horizon"), log: c.n.log}
	c.clocks.RecallHorizon(horizon.load())
	c.tasks.Go(func() { c.clocks.KeepHorizon(c.ctx, horizon.store) })
}

func (c *core) openTransport(who dataplane.Identity) {
	c.live = dataplane.NewLiveness(c.self.ID)
	c.cork = &socket.Cork{Off: c.n.env.Off.Has(fastpath.Cork)}
	c.peers = dataplane.NewPeers(dataplane.PeersConfig{
		Identity: who,
		Resolve:  c.resolve,
		Liveness: c.live,
		Members:  c.others,
		Epoch:    c.epoch,
		SawEpoch: c.sawEpoch,
		Refuse:   c.registry.refuse,
		Clocks:   c.clocks,
		Cork:     c.cork,
		Off:      c.n.env.Off,
		Logger:   c.n.log,
	})
	c.server = dataplane.NewServer(dataplane.ServerConfig{
		Identity:        who,
		Requests:        requests{c},
		Streams:         streams{c},
		Strangers:       nonMembers{c},
		Enroll:          c.serveEnroll,
		Budget:          c.n.budget,
		Auth:            c.n.guard,
		Need:            c.clientNeed,
		Member:          c.isMember,
		Epoch:           c.epoch,
		OtherGeneration: c.otherGeneration,
		AwaitRunning:    c.n.env.AwaitRunning,
		SawPeer:         c.sawPeer,
		Liveness:        c.live,
		Clocks:          c.clocks,
		Cork:            c.cork,
		Off:             c.n.env.Off,
		Logger:          c.n.log,
	})
}

func (c *core) openMetadata(dir string, who dataplane.Identity, first *metadata.State) error {
	timing := metadata.LAN
	if c.n.cfg.OneMachine {
		timing = metadata.Fast
	}
	c.indexes = indexes.NewKeeper(&c.self, c.n.cfg.Services)
	meta, err := metadata.Open(metadata.Config{
		Dir:       dir,
		ClusterID: who.ClusterID,
		Self:      c.self,
		Marks:     c.n.dir.marks,
		Listener:  c.server.RaftListener(),
		Dial: func(ctx context.Context, node ring.NodeID) (net.Conn, error) {
			return c.peers.Dial(ctx, node, wire.ConnRaft)
		},
		Caller:        caller{c},
		Up:            c.live.Up,
		Mutual:        c.live.Mutual,
		Used:          c.n.operator.UsedPartitions,
		Timing:        timing,
		VoterPatience: c.n.cfg.VoterPatience,
		Logger:        c.n.log,
		Capabilities:  c.caps.own,
		Deaths:        c.n.handlers.Deaths(),
		Notes:         c.notes,
		Now:           func() (time.Time, bool) { return c.clocks.Now(), !c.clocks.Timeline().Doubted(time.Hour) },
		Publishing:    c.useGossipKeys,
		Failpoint:     c.n.cfg.Failpoint,
		BeforeWrite:   c.n.env.BeforeRaftWrite,
		SnapshotAfter: c.n.env.RaftSnapshotAfter,
		Applied:       c.raftWitness(who.ClusterID),
	}, first)
	if err != nil {
		return fmt.Errorf("open the cluster's metadata: %w", err)
	}
	c.meta = meta
	c.hasMeta.Store(true)
	return nil
}

func (c *core) openGossip(who dataplane.Identity) error {
	profile := dataplane.ProfileLAN
	if c.n.cfg.OneMachine {
		profile = dataplane.ProfileLocal
	}
	if err := c.n.listeners.freeGossip(); err != nil {
		return fmt.Errorf("free the port of gossip: %w", err)
	}
	g, err := dataplane.OpenGossip(dataplane.GossipConfig{
		Identity:  who,
		Bind:      c.n.cfg.GossipAddr,
		Advertise: c.n.cfg.Advertise,
		Key:       c.meta.State().GossipKey,
		Self:      c.introduction(),
		Known:     c.isCurrent,
		OnNode:    c.onGossipNode,
		OnEpoch:   c.sawEpoch,
		Profile:   profile,
		Budget:    c.n.budget,
		Logger:    c.n.log,
	})
	if err != nil {
		return fmt.Errorf("open gossip on %s: %w", c.n.cfg.GossipAddr, err)
	}
	c.gossip = g
	c.beginGossipKeys()
	return nil
}

// openFiles is host.Config.OpenFiles for a ring of q partitions.
func (c *core) openFiles(q int) int {
	if c.n.cfg.Storage == "memory" {
		return 0
	}
	return c.n.storeFiles(len(c.n.cfg.inventory().Running) * q) // a node may come to hold all partitions
}

func (c *core) openHost(fresh bool) (*host.Manager, error) {
	services := append(slices.Clip(c.n.cfg.Services), c.permits.Service())
	if !c.n.cfg.WithoutKV {
		store := kv.WithRing(kv.Service(0, c.self.ID, c.siblings), c.meta.Ring)
		services = append([]vnodes.Service{kv.WithExact(store, c.exact)}, services...)
	}
	low, critical, err := c.n.cfg.diskThresholds()
	if err != nil {
		return nil, err
	}
	m, err := host.Open(host.Config{
		ClusterID:     c.clusterID,
		Node:          c.self.ID,
		Name:          c.self.Name,
		Dir:           filepath.Join(c.n.dir.cluster(c.clusterID), "vnodes"),
		Memory:        c.n.cfg.Storage == "memory",
		Fresh:         fresh,
		Marks:         c.n.dir.marks,
		OpenFiles:     c.openFiles(c.meta.Ring().Q()),
		Services:      services,
		BucketService: codec.Service,
		Rings:         c.meta,
		Transfers:     transfers{c},
		Registry:      c.registry,
		Dialer:        dialer{c},
		Sender:        c.peers,
		Command:       c.n.Command,
		Caller:        leadershipCaller{c.n},
		Serves:        func() bool { return c.n.core.Load() == c && c.n.whyNotServing() == "" },
		Paused:        c.brake.paused,
		AskToResign:   c.askToResign,
		SaveFailed:    c.n.failedSaves.note,
		Handlers:      c.n.handlers,
		Draining:      c.meta.Draining,
		PeerDraining:  func(id ring.NodeID) bool { return c.meta.State().Draining(id) },
		Avoided:       c.isAvoided,
		Up:            c.live.MaybeUp,
		Mutual:        c.live.Mutual,
		OneWay:        c.live.IsOneWay,
		DownFor:       c.live.DownFor,
		UpChanged:     c.live.Changed,
		Logger:        c.n.log,
		AcceptLoss:    c.n.cfg.AcceptLoss,
		HintBytes:     c.n.cfg.HintBytes,
		NoLeases:      c.n.cfg.NoLeases,
		Now:           c.clocks.Now,
		Timeline:      c.clocks.Timeline(),
		DiskLow:       low,
		DiskCritical:  critical,
		GCWatermarks:  watermarks{c},
		ByService:     watermarks{c},
		Capability:    c.capability,
		UnknownFields: func(service string) string { return origin.UnknownFields(c.meta.State(), service) },
		CompareEvery:  c.n.cfg.CompareEvery,
		Files:         c.n.env.Files,
		Failpoint:     c.n.cfg.Failpoint,
		Rates:         c.rates,
		Cork:          c.cork,
		Off:           c.n.env.Off,
		Tracer:        c.n.cfg.Tracer,

		Tries:          c.tries,
		Permits:        c.permits,
		Workers:        c.workers,
		Tally:          &c.tally,
		RoundTrips:     c.trips,
		LeaderOrder:    c.leaderOrder,
		BackgroundIOPS: c.n.cfg.BackgroundIOPS,
		WriteBuffer:    c.n.cfg.WriteBuffer,
	})
	if err != nil {
		return nil, fmt.Errorf("open the vnodes: %w", err)
	}
	return m, nil
}

func (c *core) openRouter() {
	local := currentHost{c}
	c.router = dataplane.NewRouter(dataplane.RouterConfig{
		Self:      c.self.ID,
		Rings:     local,
		Unpaused:  local.unpaused,
		Local:     local,
		Peers:     c.peers,
		Clocks:    c.clocks,
		Up:        c.live.MaybeUp,
		Held:      local.Held,
		Counted:   local.Counted,
		Follows:   local.Follows,
		AwaitHere: local.Await,
		Missing:   c.registry.missing,
		Buckets:   c.bucket,
		Logger:    c.n.log,
		Members:   func() []ring.NodeID { return append(c.others(), c.self.ID) },
		Repairs:   local,
		Draining:  c.isAvoided,
		Cork:      c.cork,
		Off:       c.n.env.Off,
		Tracer:    c.n.cfg.Tracer,
	})
}

func (c *core) openResizer() {
	c.resizer = resize.New(resize.Config{
		Node:      resizeNode{c},
		Self:      c.self,
		Meta:      c.meta,
		Router:    c.router,
		Live:      c.live,
		Trips:     c.trips,
		Log:       c.n.log,
		Failpoint: c.n.cfg.Failpoint,
	})
}

func (c *core) openView() {
	c.view = view.NewCluster(view.Cluster{
		Resize:     c.resizer.Progress,
		Unpaused:   currentHost{c}.unpaused,
		Self:       c.self,
		Meta:       c.meta,
		Vnodes:     c.vnodes(),
		Router:     c.router,
		Peers:      c.peers,
		Live:       c.live,
		Trips:      c.trips,
		Gossip:     c.gossip,
		Handlers:   c.n.handlers,
		Tries:      c.tries,
		Permits:    c.permits,
		Workers:    c.workers,
		Alarms:     c.alarms,
		Tally:      &c.tally,
		Dir:        c.n.dir.path,
		Spawn:      func(fn func(context.Context)) { c.tasks.Go(func() { fn(c.ctx) }) },
		Clocks:     c.clocks,
		Log:        c.n.log,
		Guard:      c.n.guard,
		Known:      c.registry.state,
		Pace:       c.ownPace,
		Offered:    c.caps.own,
		Capability: c.capability,
		HTTP:       c.n.listeners.guard.Load,

		CompareEvery:  c.n.cfg.CompareEvery,
		LeaderZones:   &c.zones,
		IndexWarnings: c.indexes.Warnings,
		DamageIndexes: c.damageIndexes,
		PausedAtStart: c.n.pausedAtStart,
		EndStartPause: c.brake.endStartPause,

		MissingContact: c.missingContact,
		AwaitedLead:    c.awaitedLead,
		ForeignWarning: c.foreignWarning,
		SplitOff:       c.isSplitOff,
		OlderPermits:   c.home.older.serve,
	})
}

// damageIndexes marks the damage before, since this node may die, and after, since a repair may have begun meanwhile.
func (c *core) damageIndexes(service string, act func() error) error {
	noted := c.indexes.NoteDamage(c.meta.State(), service)
	if !noted {
		return act()
	}
	if err := c.registry.declare(); err != nil {
		return fmt.Errorf("nothing was changed: indexes would need a repair, and only a majority of raft's voters can note that: %w", err)
	}
	failure := act()
	c.indexes.NoteDamage(c.meta.State(), service)
	if err := c.registry.declare(); err != nil { // the next declaration has the mark too
		c.n.log.Warn("repair of indexes not announced yet", "service", service, "err", err)
	}
	return failure
}

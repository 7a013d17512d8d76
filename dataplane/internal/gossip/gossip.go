package gossip

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ringcore/ringcore/dataplane/internal/transport"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/internal/network"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Profile is a choice of timing.
type Profile uint8

// The profiles. A node that dies is noticed after about 3 s with ProfileLocal,
// after 5 to 8 s with ProfileLAN.
const (
	ProfileLAN   Profile = iota // nodes on machines of their own
	ProfileLocal                // nodes on one machine
)

// Times of gossip.
const (
	rejoinEvery   = 15 * time.Second // how often seeds that are not alive are tried
	updateTimeout = 2 * time.Second
)

// GossipConfig says who gossips, and with whom. Identity, Bind and Key are required.
type GossipConfig struct {
	Identity  transport.Identity
	Bind      string            // host:port to listen on, TCP and UDP; port 0 takes a free one
	Advertise string            // host or host:port that the others use; where it listens if ""
	Key       []byte            // the cluster's, of 32 bytes
	Self      wire.Introduction // what the others are told of this node
	Profile   Profile
	Budget    *memory.Budget // of messages that arrive by TCP; no limit if nil
	Logger    *slog.Logger   // slog.Default() if nil

	// Known reports whether node is a member; others are ignored. It must neither block nor call the
	// Gossip. If nil, all nodes are members.
	Known func(ring.NodeID) bool
	// Seeds lists where members gossip, "node id/host:port". Those that are not
	// alive are tried again every 15 s: gossip gives up on the dead, and after a mass
	// restart may not notice that a node is back. May be nil.
	Seeds func() []string
	// OnNode is called when a node joins, changes or leaves; its Introduction has no cluster and no
	// epoch. OnEpoch is called with each new highest epoch and the node that has it. Both run in
	// order on one goroutine of the Gossip. Rapid changes may be coalesced.
	OnNode  func(n wire.Introduction, alive bool)
	OnEpoch func(from ring.NodeID, epoch uint64)
}

func (c GossipConfig) withDefaults() (GossipConfig, error) {
	c.Logger = cmp.Or(c.Logger, slog.Default())
	if c.Known == nil {
		c.Known = func(ring.NodeID) bool { return true }
	}
	if c.Seeds == nil {
		c.Seeds = func() []string { return nil }
	}
	if c.OnNode == nil {
		c.OnNode = func(wire.Introduction, bool) {}
	}
	if c.OnEpoch == nil {
		c.OnEpoch = func(ring.NodeID, uint64) {}
	}
	if len(c.Key) != 32 {
		return c, fmt.Errorf("gossip key of %d bytes, 32 are needed", len(c.Key))
	}
	host := c.Advertise
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	if err := wire.CheckHost(host); host != "" && err != nil {
		return c, fmt.Errorf("advertised gossip address: %w", err)
	}
	if c.Identity.NodeID == "" || c.Identity.ClusterID == "" {
		return c, errors.New("gossip needs a node id and a cluster id")
	}
	return c, nil
}

// Gossip hears which members are probably alive and where they are, and spreads
// the epoch of the ring. It is a hint: it never decides who owns what.
type Gossip struct {
	cfg      GossipConfig
	list     *memberlist.Memberlist
	delegate *delegate
	keys     *memberlist.Keyring
	addr     string

	cancel     context.CancelFunc
	goroutines sync.WaitGroup // notify and rejoin

	mu     system.LongLock // held while leaving or closing: memberlist forbids one after the other
	closed bool
}

// Open starts listening. It contacts no node yet; see Join.
func Open(cfg GossipConfig) (*Gossip, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	d, err := newDelegate(&cfg)
	if err != nil {
		return nil, err
	}
	mc, err := memberlistConfig(&cfg, d)
	if err != nil {
		return nil, err
	}
	sockets, err := listen(network.OrOS(cfg.Identity.Network), mc, &d.counters, cfg.Budget)
	if err != nil {
		return nil, fmt.Errorf("open gossip on %s: %w", cfg.Bind, err)
	}
	mc.Transport = sockets
	mc.AdvertiseAddr, mc.AdvertisePort = cfg.advertise(mc.BindAddr, mc.BindPort)
	list, err := memberlist.Create(mc)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open gossip on %s: %w", cfg.Bind, err), sockets.Shutdown())
	}
	host, _, _ := net.SplitHostPort(cfg.Bind) // it has just been listened on
	g := &Gossip{
		cfg: cfg, list: list, delegate: d, keys: mc.Keyring,
		addr: net.JoinHostPort(host, strconv.Itoa(mc.BindPort)), // listen notes the free port it took
	}
	ctx, cancel := context.WithCancel(context.Background())
	g.cancel = cancel
	g.goroutines.Go(func() { d.notify(ctx) })
	g.goroutines.Go(func() { g.rejoin(ctx) })
	return g, nil
}

// memberlistConfig is cfg in memberlist's terms. Its timing cannot change while it runs, and need not: a probe has a
// second for its round trip, and a node whose bytes arrive is up whatever gossip says.
func memberlistConfig(cfg *GossipConfig, d *delegate) (*memberlist.Config, error) {
	c := memberlist.DefaultLANConfig()
	c.TCPTimeout = 3 * time.Second // bounds Close
	if cfg.Profile == ProfileLocal {
		c = memberlist.DefaultLocalConfig()
		c.ProbeInterval = 500 * time.Millisecond
		c.SuspicionMaxTimeoutMult = 2 // with three nodes, there may be none to confirm a suspicion
	}
	bind, err := net.ResolveTCPAddr("tcp", cfg.Bind) // memberlist needs an IP address
	if err != nil {
		return nil, fmt.Errorf("gossip address %q: %w", cfg.Bind, err)
	}
	c.BindAddr, c.BindPort = "0.0.0.0", bind.Port
	if bind.IP != nil {
		c.BindAddr = bind.IP.String()
	}
	c.Name = string(cfg.Identity.NodeID)
	c.Label = cfg.Identity.ClusterID
	c.SecretKey = cfg.Key
	c.GossipVerifyIncoming = true
	c.GossipVerifyOutgoing = true
	c.RequireNodeNames = true // a packet that reaches another node, on a port used before, is dropped
	c.PushPullInterval = 15 * time.Second
	c.DeadNodeReclaimTime = 30 * time.Second
	c.MsgpackUseNewTimeFormat = true
	c.EnableCompression = false // it allocates 64 KiB for each packet, and most are too short to shrink
	c.Logger = memberlistLogger(cfg.Logger, d.counters.countLog)
	// There is no merge delegate: it could only reject a whole state exchange because of one node
	// that may just not be known here yet.
	c.Delegate = d
	c.Events = d
	c.Alive = d
	c.Ping = d
	return c, nil
}

// Join exchanges state with the nodes at addrs, "node id/host:port" or host:port, and returns
// how many answered. It blocks. Zero does not prove that no other node exists.
func (g *Gossip) Join(addrs []string) (int, error) {
	named := make([]string, len(addrs))
	for i, a := range addrs {
		named[i] = a
		if !strings.Contains(a, "/") {
			named[i] = "seed/" + a // memberlist wants a name, and checks it only for packets
		}
	}
	n, err := g.list.Join(named)
	if err != nil {
		return n, fmt.Errorf("join gossip: %w", err)
	}
	return n, nil
}

// rejoin tries the seeds that are not alive, until ctx ends.
func (g *Gossip) rejoin(ctx context.Context) {
	for system.Sleep(ctx, rejoinEvery) {
		alive := make(map[string]bool)
		for _, n := range g.list.Members() {
			alive[n.Name] = true
		}
		for _, seed := range g.cfg.Seeds() {
			node, _, named := strings.Cut(seed, "/")
			if ctx.Err() != nil || named && alive[node] {
				continue
			}
			if _, err := g.Join([]string{seed}); err != nil {
				g.cfg.Logger.Debug("gossip seed does not answer", "peer", node, "err", err)
			}
		}
	}
}

// AnnounceEpoch tells the others that this node is at epoch. It does not block,
// and does nothing if a higher epoch has been heard of.
func (g *Gossip) AnnounceEpoch(epoch uint64) { g.delegate.announce(g.cfg.Identity.NodeID, epoch) }

// Update broadcasts this node's new introduction. It waits up to 2 s for the broadcast.
func (g *Gossip) Update(self wire.Introduction) error {
	if err := g.delegate.setSelf(self); err != nil {
		return err
	}
	if err := g.list.UpdateNode(updateTimeout); err != nil {
		return fmt.Errorf("update gossip: %w", err)
	}
	return nil
}

// SetKeys has gossip encrypt with primary, and decrypt with it or with spare, which may be nil.
// One goroutine at a time may call it.
func (g *Gossip) SetKeys(primary, spare []byte) error {
	err := errors.Join(g.keys.AddKey(primary), g.keys.UseKey(primary))
	// RemoveKey shifts the slice that readers of the keyring hold, unless the key is its last.
	for _, key := range slices.Backward(g.keys.GetKeys()) {
		if !bytes.Equal(key, primary) && !bytes.Equal(key, spare) {
			err = errors.Join(err, g.keys.RemoveKey(key))
		}
	}
	if spare != nil {
		err = errors.Join(err, g.keys.AddKey(spare))
	}
	return err
}

// Addr is where it listens, with the port that it really took.
func (g *Gossip) Addr() string { return g.addr }

// Leave announces this node's departure, so that the others need not detect it, and waits up to
// timeout for the broadcast. Close must follow.
func (g *Gossip) Leave(timeout time.Duration) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return nil
	}
	if err := g.list.Leave(timeout); err != nil {
		return fmt.Errorf("leave gossip: %w", err)
	}
	return nil
}

// Close stops listening and waits until no callback runs any more. It may be
// called again.
func (g *Gossip) Close() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return nil
	}
	g.closed = true
	g.cancel()
	err := g.list.Shutdown()
	g.goroutines.Wait()
	return err
}

package gossip

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"log"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/time/rate"

	"github.com/ringcore/ringcore/dataplane/internal/meter"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/metadata/ring"
)

// delegate implements memberlist's callbacks. They run under memberlist's locks, so they must
// not block or call it back. Events for the Gossip's owner are coalesced to the latest per node,
// which bounds them without losing the current state.
type delegate struct {
	cfg        *GossipConfig
	meta       atomic.Pointer[[]byte]
	alive      atomic.Int64 // nodes, this one included
	broadcasts memberlist.TransmitLimitedQueue
	more       chan struct{} // capacity 1: events are pending
	counters   counters

	mu       sync.Mutex // held for a few instructions
	nodes    map[ring.NodeID]nodeEvent
	epoch    epochEvent // the highest heard of or announced
	notified uint64     // the last epoch handled by notify
}

// nodeEvent is the latest that is known of a node.
type nodeEvent struct {
	intro wire.Introduction
	alive bool
}

// epochEvent says that node has a ring of that epoch.
//
//	kind u8 = 1 | epoch u64 | rest: node id
type epochEvent struct {
	node  ring.NodeID
	epoch uint64
}

const epochKind = 1

func newDelegate(cfg *GossipConfig) (*delegate, error) {
	d := &delegate{cfg: cfg, more: make(chan struct{}, 1), nodes: make(map[ring.NodeID]nodeEvent)}
	d.broadcasts.RetransmitMult = 3
	d.broadcasts.NumNodes = func() int { return int(d.alive.Load()) }
	return d, d.setSelf(cfg.Self)
}

func (d *delegate) setSelf(self wire.Introduction) error {
	self.NodeID = string(d.cfg.Identity.NodeID)
	meta, err := encodeMeta(self)
	if err != nil {
		return err
	}
	d.meta.Store(&meta)
	return nil
}

// NodeMeta implements memberlist.Delegate.
func (d *delegate) NodeMeta(int) []byte { return *d.meta.Load() }

// GetBroadcasts implements memberlist.Delegate.
func (d *delegate) GetBroadcasts(overhead, limit int) [][]byte {
	return d.broadcasts.GetBroadcasts(overhead, limit)
}

// NotifyMsg implements memberlist.Delegate: an epoch has come.
func (d *delegate) NotifyMsg(b []byte) { d.heardEpoch(b) }

// LocalState implements memberlist.Delegate. Each full exchange carries the highest epoch, so a node that
// was disconnected learns it.
func (d *delegate) LocalState(bool) []byte {
	d.counters.update(func(f *GossipFigures) { f.Exchanges++ })
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.epoch.encode()
}

// MergeRemoteState implements memberlist.Delegate.
func (d *delegate) MergeRemoteState(b []byte, _ bool) { d.heardEpoch(b) }

// NotifyAlive implements memberlist.AliveDelegate: an error makes memberlist ignore
// what it has heard of the node.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	if node := ring.NodeID(n.Name); node != d.cfg.Identity.NodeID && !d.cfg.Known(node) {
		return fmt.Errorf("no member of cluster %s", d.cfg.Identity.ClusterID)
	}
	_, err := introduction(n)
	return err
}

// NotifyJoin implements memberlist.EventDelegate.
func (d *delegate) NotifyJoin(n *memberlist.Node) {
	d.alive.Add(1)
	d.heardNode(n, true)
}

// NotifyLeave implements memberlist.EventDelegate.
func (d *delegate) NotifyLeave(n *memberlist.Node) {
	d.alive.Add(-1)
	d.counters.update(func(f *GossipFigures) { f.Gone++ })
	d.heardNode(n, false)
}

// NotifyUpdate implements memberlist.EventDelegate.
func (d *delegate) NotifyUpdate(n *memberlist.Node) { d.heardNode(n, true) }

// introduction reads a node's meta data, which must be about itself.
func introduction(n *memberlist.Node) (wire.Introduction, error) {
	var in wire.Introduction
	if err := json.Unmarshal(n.Meta, &in); err != nil {
		return in, fmt.Errorf("read introduction: %w", err)
	}
	if in.NodeID != n.Name {
		return in, fmt.Errorf("a node gossips under the name %[2]q, but says that its ID is %[1]q", in.NodeID, n.Name)
	}
	in.GossipAddr = n.Address()
	return in, nil
}

func (d *delegate) heardNode(n *memberlist.Node, alive bool) {
	in, err := introduction(n)
	if err != nil || n.Name == string(d.cfg.Identity.NodeID) {
		return
	}
	d.mu.Lock()
	d.nodes[ring.NodeID(n.Name)] = nodeEvent{in, alive}
	d.mu.Unlock()
	system.Wake(d.more)
}

// heardEpoch rebroadcasts and reports a member's epoch, if it is a new highest.
func (d *delegate) heardEpoch(b []byte) {
	if e, ok := parseEpoch(b); ok && d.cfg.Known(e.node) {
		d.announce(e.node, e.epoch)
	}
}

// announce spreads that node has epoch, if that is news.
func (d *delegate) announce(node ring.NodeID, epoch uint64) {
	d.mu.Lock()
	if epoch <= d.epoch.epoch {
		d.mu.Unlock()
		return
	}
	d.epoch = epochEvent{node, epoch}
	message := d.epoch.encode()
	d.mu.Unlock()
	d.broadcasts.QueueBroadcast(epochBroadcast(message))
	system.Wake(d.more)
}

// notify calls the owner's callbacks until ctx ends, on a goroutine of the Gossip.
func (d *delegate) notify(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.more:
		}
		d.mu.Lock()
		nodes := d.nodes
		epoch := d.epoch
		d.nodes = make(map[ring.NodeID]nodeEvent)
		news := epoch.epoch > d.notified && epoch.node != d.cfg.Identity.NodeID
		d.notified = epoch.epoch
		d.mu.Unlock()
		for _, n := range nodes {
			d.cfg.OnNode(n.intro, n.alive)
		}
		if news {
			d.cfg.OnEpoch(epoch.node, epoch.epoch)
		}
	}
}

func (e epochEvent) encode() []byte {
	if e.epoch == 0 {
		return nil
	}
	b := binary.BigEndian.AppendUint64([]byte{epochKind}, e.epoch)
	return append(b, e.node...)
}

func parseEpoch(b []byte) (epochEvent, bool) {
	if len(b) < 10 || b[0] != epochKind {
		return epochEvent{}, false
	}
	return epochEvent{ring.NodeID(b[9:]), binary.BigEndian.Uint64(b[1:])}, true
}

// epochBroadcast is an encoded epochEvent on its way; the newest replaces the others.
type epochBroadcast []byte

// Name, Invalidates, Message and Finished implement memberlist.NamedBroadcast.
func (b epochBroadcast) Name() string { return "epoch" }

// Invalidates is not called for a named broadcast, which replaces the one of the same name.
func (b epochBroadcast) Invalidates(memberlist.Broadcast) bool { return true }

// Message returns the payload.
func (b epochBroadcast) Message() []byte { return b }

// Finished does nothing.
func (b epochBroadcast) Finished() {}

// encodeMeta encodes an Introduction as node metadata. It omits the cluster and the gossip
// address, which memberlist knows, the epoch, which changes too often, and the generation, which
// the epoch contains.
func encodeMeta(n wire.Introduction) ([]byte, error) {
	n.ClusterID = ""
	n.GossipAddr = ""
	n.Epoch = 0
	n.Generation = wire.Generation{}
	meta, err := json.Marshal(n)
	if err != nil {
		return nil, fmt.Errorf("encode introduction: %w", err)
	}
	if len(meta) >= memberlist.MetaMaxSize { // memberlist panics
		return nil, fmt.Errorf("this node's name and addresses take %d bytes in gossip, less than %d are allowed: use a shorter name or host name", len(meta), memberlist.MetaMaxSize)
	}
	return meta, nil
}

// GossipFigures are this node's gossip statistics. They are counted here because go-metrics, to
// which memberlist reports, is global and a process may run several nodes.
type GossipFigures struct {
	Alive  int // nodes taken for alive, this one included
	Health int // memberlist's health score: 0 is healthy, higher means slower to respond
	Queued int // epoch broadcasts still to be sent

	Gone       uint64                // nodes that left or were taken for dead
	Failed     uint64                // probes with no direct or indirect answer: the node becomes suspect
	TCPOnly    uint64                // probes that were answered by TCP, and not by UDP
	Suspected  uint64                // times that others suspected this node, or took it for dead
	Exchanges  uint64                // full state exchanges with another node
	Probes     [meter.Buckets]uint64 // histogram of directly answered probes; see BucketLimit
	ProbesTook float64               // their total time, in seconds

	PacketsIn, PacketsOut, BytesIn, BytesOut uint64 // of UDP
}

// counters guards the GossipFigures that are counted.
type counters struct {
	mu      sync.Mutex
	figures GossipFigures
}

func (c *counters) update(change func(*GossipFigures)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.figures)
}

// Figures returns this node's gossip statistics.
func (g *Gossip) Figures() (x GossipFigures) {
	g.delegate.counters.update(func(f *GossipFigures) { x = *f })
	x.Alive = g.list.NumMembers()
	x.Health = g.list.GetHealthScore()
	x.Queued = g.delegate.broadcasts.NumQueued()
	return x
}

// countLog counts events that memberlist only logs. TestGossipOfThree detects a change of wording.
func (c *counters) countLog(text string) {
	switch {
	case strings.HasSuffix(text, "has failed, no acks received"):
		c.update(func(f *GossipFigures) { f.Failed++ })
	case strings.Contains(text, "over TCP but UDP probes failed"):
		c.update(func(f *GossipFigures) { f.TCPOnly++ })
	case strings.HasPrefix(text, "Refuting a suspect message"), strings.HasPrefix(text, "Refuting a dead message"):
		c.update(func(f *GossipFigures) { f.Suspected++ })
	}
}

// AckPayload implements memberlist.PingDelegate: a node answers a probe with nothing.
func (d *delegate) AckPayload() []byte { return nil }

// NotifyPingComplete implements memberlist.PingDelegate.
func (d *delegate) NotifyPingComplete(_ *memberlist.Node, took time.Duration, _ []byte) {
	d.counters.update(func(f *GossipFigures) { f.Probes[meter.BucketOf(took)]++; f.ProbesTook += max(0, took).Seconds() })
}

// logRate bounds the lines a second that memberlist may log; one sick node
// makes all others complain.
const logRate = 10

// memberlistLogger passes memberlist's lines on to l, and all of them, without their level, to observe.
func memberlistLogger(l *slog.Logger, observe func(text string)) *log.Logger {
	return log.New(&logBridge{log: l, observe: observe, limit: rate.NewLimiter(logRate, 5*logRate)}, "", 0)
}

// logBridge writes lines such as "[WARN] memberlist: text" to an slog.Logger, one level lower
// than they claim: gossip is a hint, and its problems are transient or reported elsewhere.
type logBridge struct {
	log     *slog.Logger
	observe func(text string)
	limit   *rate.Limiter
}

// Write takes one line. It may be called from any goroutine, and does not fail.
func (b *logBridge) Write(line []byte) (int, error) {
	level, text := parseLogLine(string(line))
	b.observe(text)
	ctx := context.Background()
	if b.log.Enabled(ctx, level) && b.limit.AllowN(time.Now(), 1) {
		b.log.Log(ctx, level, "gossip says", "text", text)
	}
	return len(line), nil
}

func parseLogLine(line string) (slog.Level, string) {
	tag, text, found := strings.Cut(strings.TrimSpace(line), " ")
	if !found || !strings.HasPrefix(tag, "[") {
		return slog.LevelInfo, strings.TrimSpace(line)
	}
	level := slog.LevelDebug
	switch tag {
	case "[ERR]", "[ERROR]":
		level = slog.LevelWarn
	case "[WARN]":
		level = slog.LevelInfo
	}
	return level, strings.TrimPrefix(text, "memberlist: ")
}

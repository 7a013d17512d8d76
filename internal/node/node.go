package node

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/platform/system"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/gateway"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// Node is a running member of a cluster. Its methods are safe for concurrent use.
type Node struct {
	resources

	nodeID      ring.NodeID // set at the start
	incarnation uint64      // set at the start
	seeds       []string    // set at the start, sorted: those of the join that was pending then
	loggedEpoch ring.Epoch  // set at the start, if raft's log has members and state.json has none: where the log ends
	cfg         Config
	env         Env
	handle      Handle
	log         *slog.Logger
	dir         *dataDir
	handlers    *contain.Pool // runs the services' code

	caps      []metadata.Capability // what this node can do
	tls       *nodeTLS              // nil without certificates
	listener  net.Listener
	preJoin   *dataplane.Server // serves until the first join; nil if the node started with a cluster
	listeners listeners
	hub       admin.Hub
	operator  *operator
	gateway   *gateway.Gateway
	guard     *auth.Guard // nil without security

	startPauses atomic.Pointer[[]string] // see pausedAtStart

	othersAsked atomic.Bool // see LetOthersResign
	failedSaves failedSaves

	kvOnce sync.Once
	kv     *kv.KV // one for all callers, whose watchers share their polls

	ctx    context.Context // ends at Close
	cancel context.CancelFunc
	tasks  system.Group
	mu     sync.Mutex // held to replace changed

	// subscriptions ends the program's calls that could wait for ever, so that its servers can stop before the node does.
	subscriptions    context.Context
	endSubscriptions context.CancelFunc

	foreign foreignNodes

	// entering is held, before lifecycle, to ask for admission or to create a cluster, so that only one of them succeeds.
	entering system.LongLock

	admitting sync.RWMutex // read-locked while admitting a node, to keep this one from joining elsewhere

	// lifecycle is held to create, join or leave a cluster. That closes a core and waits for its
	// goroutines, so those must not take it. Nor does anything that only reads, or serves a connection.
	lifecycle system.LongLock
	id        *identity            // guarded by lifecycle
	closed    bool                 // guarded by lifecycle
	member    atomic.Bool          // id names a cluster
	core      atomic.Pointer[core] // nil while the node belongs to no cluster
	joining   atomic.Bool          // commands are refused: the node is on its way to another cluster
	joinErr   atomic.Pointer[error]

	notJoined atomic.Pointer[string] // why the last join attempt failed, if it can be retried
	outdated  atomic.Bool            // commands are refused: the cluster was recovered, and this node has not followed yet
	setBack   atomic.Bool            // commands are refused: the data directory is an old copy, and the node is stopping
	newer     chan newerGeneration   // capacity 1; the event that set outdated
	changed   chan struct{}          // closed and replaced when core or joining changes
	started   chan struct{}          // closed when startup has finished or failed
	done      chan struct{}          // closed when the node has stopped
	closing   atomic.Bool
	closeErr  error
	failure   atomic.Pointer[error] // why the node stops by itself
}

// Info is what others need to reach a node.
type Info struct {
	Name       string
	ID         ring.NodeID
	Addr       string
	GossipAddr string
	HTTPAddr   string // empty if there is none
	RESPAddr   string // empty if there is none
}

// self is this node as a member.
func (n *Node) self() metadata.Member {
	m := metadata.Member{
		ID:          n.nodeID,
		Name:        n.cfg.Name,
		Addr:        n.cfg.advertised(n.cfg.Addr),
		GossipAddr:  n.cfg.advertised(n.cfg.GossipAddr),
		Zone:        n.cfg.Zone,
		Weight:      n.cfg.Weight,
		Incarnation: n.incarnation,
		Version:     n.cfg.version(),
		Caps:        metadata.Claims(n.caps),
	}
	m.SetHolds(n.cfg.Hold)
	if !n.env.Undeclared {
		m.SetInventory(n.cfg.inventory())
	}
	if n.cfg.HTTPAddr != off {
		m.HTTPAddr = n.cfg.advertised(n.cfg.HTTPAddr)
	}
	if n.cfg.RESPAddr != off {
		m.RESPAddr = n.cfg.advertised(n.cfg.RESPAddr)
	}
	return m
}

// Info tells how to reach the node.
func (n *Node) Info() Info {
	m := n.self()
	return Info{Name: m.Name, ID: m.ID, Addr: m.Addr, GossipAddr: m.GossipAddr, HTTPAddr: m.HTTPAddr, RESPAddr: m.RESPAddr}
}

// KV is the key/value service as this node offers it; nil without it.
func (n *Node) KV() *kv.KV {
	if n.cfg.WithoutKV {
		return nil
	}
	n.kvOnce.Do(func() { n.kv = kv.New(kvCluster{n}, n.replicas, n.siblings) })
	return n.kv
}

// replicas is how many replicas the cluster keeps.
func (n *Node) replicas() int {
	if c := n.core.Load(); c != nil {
		return c.meta.Ring().N
	}
	return n.cfg.Replicas
}

// Admin is the node as its operators see it.
func (n *Node) Admin() admin.Node { return n.operator }

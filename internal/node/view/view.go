package view

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/internal/httpguard"
	"github.com/ringcore/ringcore/internal/node/leaderzones"
	"github.com/ringcore/ringcore/internal/node/resize"
	"github.com/ringcore/ringcore/internal/node/slowness"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/services/alarm"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/services/permits/release9"
	"github.com/ringcore/ringcore/internal/services/tally"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/metadata"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host"
	"github.com/ringcore/ringcore/vnodes/kv"
)

// Node is what a View needs of the node's life cycle.
type Node interface {
	// Cluster returns the node's cluster, or an error while it belongs to none.
	Cluster() (*Cluster, error)
	// Serving is Cluster, but also fails while the node refuses commands.
	Serving() (*Cluster, error)
	KV() *kv.KV // nil without the key/value service
}

// View is a node as its operators see it.
type View struct {
	node Node
	name string
	hub  *admin.Hub
	tail *admin.LogTail
}

// New returns the view of the node with that name, whose events go to hub and log to tail.
func New(node Node, name string, hub *admin.Hub, tail *admin.LogTail) *View {
	return &View{node: node, name: name, hub: hub, tail: tail}
}

// Name is the node's name.
func (v *View) Name() string { return v.name }

// Logs follows this node's log.
func (v *View) Logs(ctx context.Context, since uint64) ([]admin.LogEntry, <-chan admin.LogEntry) {
	return v.tail.Follow(ctx, since)
}

// Events subscribes to what happens from now on.
func (v *View) Events(ctx context.Context) <-chan admin.Event { return v.hub.Subscribe(ctx) }

// Cluster is the open parts of a node in one cluster. Its exported fields do not change; see Newest.
type Cluster struct {
	Self     metadata.Member
	Meta     *metadata.Store
	Vnodes   *host.Manager
	Router   *dataplane.Router
	Peers    *dataplane.Peers
	Live     *dataplane.Liveness
	Trips    *roundtrip.Table
	Gossip   *dataplane.Gossip
	Clocks   *dataplane.Clocks
	Handlers *contain.Pool
	Tries    *tries.Table
	Permits  *permits.Broker
	Workers  *exchange.Exchange
	Alarms   alarm.Set
	Tally    *tally.Board
	Log      *slog.Logger
	Dir      string // the data directory

	LeaderZones *leaderzones.Keeper

	CompareEvery time.Duration // as in the node's Config

	Offered    []metadata.Capability // the capabilities that this node supports
	Capability func(name string) int // the version that the cluster uses

	// Known returns the State with the inventories of services that are not committed: this node's newest,
	// and those of members of older versions.
	Known func() *metadata.State

	// Unpaused returns when no resize pauses the router: after a switch, when the new vnodes serve.
	Unpaused func(context.Context) error

	IndexWarnings func(*metadata.State) []string // why indexes refuse reads
	// DamageIndexes runs act, which may lose or set back records of a service, or of any if that is empty, and has their
	// indexes repaired. It does not run act unless the cluster has taken note.
	DamageIndexes func(service string, act func() error) error

	PausedAtStart func() []string      // the services whose deferred calls this node has paused since its start
	EndStartPause func(service string) // resumes one of them

	MissingContact func() string // why the node has not been in contact with its cluster since its start; else empty
	AwaitedLead    func() string // why the node has not seen its services' Lead work since its start; else empty
	ForeignWarning func() string // of another cluster that shares addresses with this one; else empty
	SplitOff       func() bool   // whether that is the cluster of one of this node's seeds

	OlderPermits func(context.Context, *release9.Request) (release9.Reply, error)

	Pace   func() slowness.Pace        // of this node, lately
	Resize func() resize.Progress      // this node's part of it
	TLS    func() TLS                  // nil without certificates
	Guard  *auth.Guard                 // nil without certificates
	HTTP   func() *httpguard.Guard     // returns nil while the node serves no HTTP
	Spawn  func(func(context.Context)) // runs a goroutine that the node cancels and waits for

	*observed
}

// observed is what the Clusters before and after a resize share.
type observed struct {
	newest  atomic.Pointer[Cluster]
	change  changeTracker
	events  eventStore
	history history
	traffic recentTraffic

	archiver archiverFailure
}

// NewCluster returns a Cluster with the exported fields of c.
func NewCluster(c Cluster) *Cluster {
	c.observed = new(observed)
	c.newest.Store(&c)
	return &c
}

// Succeed makes a Cluster with the vnodes of a resized ring the newest.
func (c *Cluster) Succeed(vnodes *host.Manager) {
	next := *c
	next.Vnodes = vnodes
	c.newest.Store(&next)
}

// Newest returns c, or its successor after a resize. Whoever keeps a Cluster for long asks for it.
func (c *Cluster) Newest() *Cluster { return c.newest.Load() }

// Name returns the name of a member.
func (c *Cluster) Name(id ring.NodeID) string { return c.Meta.State().NameOf(id) }

func (c *Cluster) others() []ring.NodeID { return c.Meta.State().Others(c.Self.ID) }
func (c *Cluster) epoch() uint64         { return uint64(c.Meta.Ring().Epoch) }

// maxNamesListed is how many members an error lists at most.
const maxNamesListed = 10

// Member is the member of that name or id.
func (c *Cluster) Member(name string) (metadata.Member, error) {
	st := c.Meta.State()
	m, ok := st.MemberByName(name)
	if !ok {
		m, ok = st.Member(ring.NodeID(name))
	}
	if !ok {
		return m, c.NoMember(wire.Refused, name)
	}
	return m, nil
}

// NoMember returns the error for an unknown member name, listing the known ones.
func (c *Cluster) NoMember(code wire.Code, name string) error {
	var names []string
	for _, m := range c.Meta.State().Members {
		if !m.Gone() {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	if more := len(names) - maxNamesListed; more > 0 {
		names = append(names[:maxNamesListed], fmt.Sprintf("and %d more", more))
	}
	return wire.Errorf(code, "no member is called %s: there are %s", name, strings.Join(names, ", "))
}

// namer puts the names of members in place of their ids.
func namer(st *metadata.State) *strings.Replacer {
	var pairs []string
	for _, m := range st.Members {
		pairs = append(pairs, string(m.ID), m.Name)
	}
	return strings.NewReplacer(pairs...)
}

// Answer is the other end of askOthers: it returns this node's share of a view, to be sent
// as JSON. It may read files.
func (v *View) Answer(c *Cluster, op wire.Op, body []byte) (any, error) {
	switch op {
	case wire.OpProgress:
		return c.Vnodes.Progress(), nil
	case wire.OpStatus:
		return v.ownStatus(c), nil
	case wire.OpSizes:
		return c.Vnodes.Sizes(), nil
	case wire.OpLoad:
		return c.ownLoad(string(body) == askVnodes), nil
	case wire.OpRepairs:
		return c.Vnodes.Repairs(), nil
	case wire.OpCopies:
		var ask copiesRequest
		if err := json.Unmarshal(body, &ask); err != nil {
			return nil, wire.Errorf(wire.BadRequest, "%v", err)
		}
		return c.ownCopies(&ask), nil
	}
	return nil, wire.Errorf(wire.NotSupported, "operation %d asks for no view", op)
}

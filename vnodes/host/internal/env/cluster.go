package env

import (
	"context"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
)

// GCWatermarks is the committed record of each partition's tombstone GC watermark.
type GCWatermarks interface {
	// Watermark returns two stamp times for p. A replica refuses a record older than watermark under a
	// key that it lacks, and may collect tombstones older than reap.
	Watermark(p ring.Partition) (watermark, reap uint64)
	// Raise asks to raise watermarks. asked are the members that keep nothing older.
	Raise(ctx context.Context, rises []WatermarkRise, asked []ring.NodeID) error
}

// WatermarkRise is one watermark to be raised.
type WatermarkRise struct {
	Partition ring.Partition
	Gen       ring.Gen // of the replicas that have compared
	Time      uint64
}

// noWatermarks is the GCWatermarks of a manager that is given none.
type noWatermarks struct{}

func (noWatermarks) Watermark(ring.Partition) (watermark, reap uint64) { return 0, 0 }

func (noWatermarks) Raise(context.Context, []WatermarkRise, []ring.NodeID) error { return nil }

// Rings tells which ring is in force.
type Rings interface {
	Ring() *ring.Ring
	// Changed returns a channel that is closed at the next change.
	Changed() <-chan struct{}
	// Fetch makes the ring at least epoch, asking from first if it is not empty.
	Fetch(ctx context.Context, epoch ring.Epoch, from ring.NodeID) error
}

// Transfers is the committed record of transfers.
type Transfers interface {
	// Sessions are the open ones, as of the ring in force.
	Sessions() []journal.Session
	// Outcome says how a session that is not open has ended; known is false if that is not recorded.
	Outcome(id string) (committed, known bool)
	// Commit ends s as done. A nil error means that it is committed and known here; any other
	// tells nothing about whether it was.
	Commit(ctx context.Context, s journal.Session) error
	// Abort asks for the end of s without effect; reason is for people.
	Abort(ctx context.Context, s journal.Session, reason string) error
	// LeaderContact is the time since a leader was last heard of.
	LeaderContact() time.Duration
	// Others are the other members, up or not, that may hold hints for this node.
	Others() []ring.NodeID
	// Keepers are the other members that stay, up or not: they may keep hints for others.
	Keepers() []ring.NodeID
	// Alone reports whether this node is surely the only member, as of now.
	Alone() bool
	// Leaving reports whether this node is on its way out of the cluster.
	Leaving() bool
}

// Stream is a conversation with another node, on a connection of its own.
type Stream interface {
	ReadFrame() (wire.Frame, error)
	WriteFrame(h *wire.Header, body []byte) error
	Flush() error
	SetDeadline(t time.Time) error
	Close() error
}

// StreamTimeout is how long a stream may be silent before it counts as broken.
const StreamTimeout = 30 * time.Second

// Dialer opens streams to other nodes.
type Dialer interface {
	Dial(ctx context.Context, node ring.NodeID) (Stream, error)
}

// Sender sends requests to other nodes, as dataplane.Sender does.
type Sender interface {
	Send(node ring.NodeID, h wire.Header, body []byte, deadline time.Time, done func(wire.Frame, error))
}

// Inventory lists a node's services with their replica counts; 0 follows the cluster.
type Inventory struct {
	Running map[string]int
	Idle    map[string]int
	Removed ring.Epoch // the node has deleted the data of the services that were removed up to this epoch
}

// Registry is the cluster's record of its services.
type Registry interface {
	// Declared is this node's Inventory as the cluster knows it.
	Declared() Inventory
	// Removed returns the epoch of the latest removal of each service that was ever removed.
	Removed() map[string]ring.Epoch
	// Lacks reports whether a member is known not to run a service.
	Lacks(node ring.NodeID, service uint32) bool
	// CheckStep fails if a node that step needs does not run all services.
	CheckStep(step ring.Step) error
	// CheckMembers fails if any member does not run all services.
	CheckMembers() error
}

// noRegistry is the Registry of a manager that is given none.
type noRegistry struct{}

func (noRegistry) Declared() Inventory { return Inventory{} }

func (noRegistry) Removed() map[string]ring.Epoch { return nil }

func (noRegistry) Lacks(ring.NodeID, uint32) bool { return false }

func (noRegistry) CheckStep(ring.Step) error { return nil }

func (noRegistry) CheckMembers() error { return nil }

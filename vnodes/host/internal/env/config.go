package env

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/fastpath"
	"github.com/ringcore/ringcore/internal/leaders"
	"github.com/ringcore/ringcore/internal/platform/clustertime"
	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/internal/platform/roundtrip"
	"github.com/ringcore/ringcore/internal/services/contain"
	"github.com/ringcore/ringcore/internal/services/exchange"
	"github.com/ringcore/ringcore/internal/services/permits"
	"github.com/ringcore/ringcore/internal/services/resignation"
	"github.com/ringcore/ringcore/internal/services/tally"
	"github.com/ringcore/ringcore/internal/services/tries"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/journal"
	"github.com/ringcore/ringcore/vnodes/internal/bridge"
	"github.com/ringcore/ringcore/vnodes/storage"
	"github.com/ringcore/ringcore/vnodes/storage/vfs"
)

// Config says how a Manager runs. Only Logger, Now and the tuning may be zero.
type Config struct {
	ClusterID    string
	Node         ring.NodeID
	Name         string         // of the node, for messages; its ID if empty
	Dir          string         // folder of the vnodes' files; unused with Memory
	Memory       bool           // records live in memory only
	Fresh        bool           // the node is new or has just joined, so missing files are expected
	Marks        *datadir.Marks // tells Dir from an older copy of it; optional
	Services     []vnodes.Service
	Rings        Rings
	Transfers    Transfers
	GCWatermarks GCWatermarks // GC watermarks; they never rise if nil
	Registry     Registry     // the cluster's services; optional
	Dialer       Dialer
	Sender       Sender                 // needed by exact services with replicas on other nodes
	Draining     func() bool            // whether other replicas should lead; optional
	PeerDraining func(ring.NodeID) bool // whether another node has announced that it drains; optional
	Avoided      func(ring.NodeID) bool // whether the node drains or is slow, so that others lead if they can; optional
	NoLeases     bool                   // every exact read asks a majority, whatever the clocks do
	Up           func(ring.NodeID) bool
	Mutual       func(ring.NodeID) bool // whether the node is up and can connect to this one; Up if nil
	OneWay       func(ring.NodeID) bool // whether only one direction of the link with the node works; never if nil
	UpChanged    func() <-chan struct{} // closed when Up next changes; optional
	Logger       *slog.Logger           // slog.Default() if nil
	Now          func() time.Time       // time.Now if nil: the cluster's time
	Timeline     *clustertime.Timeline  // has Now, and the time of stamps; if nil, that is Now too
	Cork         storage.Cork           // batches the writing of replies; optional
	Actor        func(id uint64) uint64 // maps Tx.Actor, for tests that compare nodes; optional

	DownFor func(ring.NodeID) time.Duration // for how long the node has not been Up; always 0 if nil

	Handlers *contain.Pool      // runs the services' code; the Manager has one of its own if nil
	Tries    *tries.Table       // the tries of tasks, which outlast a resize; likewise
	Permits  *permits.Broker    // the limits of tasks; likewise
	Workers  *exchange.Exchange // the tries on workers; likewise
	Tally    *tally.Board       // the figures of deferred calls and workflows; likewise

	RoundTrips  *roundtrip.Table      // to the other members; if nil, no wait grows with distance
	LeaderOrder func() *leaders.Order // which replicas should lead; if nil, those in the first slots

	DiskLow      storage.Mark // free space below which partitions do not move here
	DiskCritical storage.Mark // free room below which writes are refused

	// HoldCalls stores timers, tasks and messages, also for unknown services, and runs none. It is for vnodetest.
	HoldCalls bool
	// Command runs a command on whichever node has its key. Without it, messages between services are not delivered.
	Command func(ctx context.Context, service string, call wire.Call) ([]byte, error)

	// Caller makes the calls of a vnodes.Leadership. Only a service with WhileLeading needs it.
	Caller bridge.Caller
	// AskToResign returns the result of Manager.AnswerResignation on another node. If it is nil, no other node is asked.
	AskToResign resignation.Call
	// SaveFailed is told the error of a call of WhileLeading that was asked to resign. It may be nil.
	SaveFailed func(error)
	// Serves reports whether Caller takes calls; always if nil.
	Serves func() bool

	// Paused reports whether the deferred calls of a service must wait; optional. Manager.WakeDeferred follows a change.
	Paused func(service uint32) bool

	// KeepsFrom returns the time from which on a lone node must keep tombstones; optional.
	KeepsFrom func() uint64
	// ByService refines KeepsFrom and GCWatermarks; optional.
	ByService ServiceWatermarks

	BucketService string // the service whose buckets have their modes in ring.Policy; none if empty

	Capability func(name string) int // what Tx.Capability says; always 0 if nil

	UnknownFields func(service string) string // the setting unknown-fields; refuse if nil

	AcceptLoss bool  // slots with one replica serve without unreachable hints, and from a stale folder
	HintBytes  int64 // hint bytes sent per second; 64 MiB if zero

	// Rates returns the current limits on transfers, in bytes per second. Nil, or less than 1,
	// means no limit.
	Rates func() (in, out int64)

	StallTime   time.Duration // a session without progress is aborted after this; 1 min if zero
	SealTimeout time.Duration // how long a seal waits for READY; 2 s if zero
	ChunkBytes  int           // of a handoff chunk; 128 KiB if zero
	SettleTime  time.Duration // how long an acknowledged write may be in flight; 5 s if zero
	SweepEvery  time.Duration // interval and grace period of the expiry sweep; 1 min if zero
	ScrubBytes  int64         // scrubbed per second; 16 MiB if zero
	OpenFiles   int           // how many stores keep their files open; 128 if zero

	BackgroundIOPS int // disk operations per second for the scrub, expiry, comparisons and compaction; 300 if zero

	WriteBuffer int64 // see storage.Options

	CompareEvery   time.Duration // interval of anti-entropy; 10 min if zero, off if negative
	CompareBytes   int64         // exchanged by comparisons per second; 16 MiB if zero
	WatermarkLag   time.Duration // lag of GC watermarks, on top of clock skew; 1 min if zero
	RepairPatience time.Duration // how long Repair retries one partition; 30 s if zero

	Tracer wire.Tracer // traces handoffs and deferred calls; optional

	Failpoint func(wire.Failpoint) error // a hook for tests; see wire.Failpoint
	Off       fastpath.Off               // set by tests
	Files     vfs.FS                     // of tests; the operating system's if nil
}

// withDefaults returns c with its zero fields filled in.
func (c Config) withDefaults() Config {
	c.Logger = cmp.Or(c.Logger, slog.Default())
	c.Name = cmp.Or(c.Name, string(c.Node))
	if c.Serves == nil {
		c.Serves = func() bool { return true }
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.KeepsFrom == nil {
		c.KeepsFrom = func() uint64 { return math.MaxUint64 }
	}
	if c.Paused == nil {
		c.Paused = func(uint32) bool { return false }
	}
	if c.Draining == nil {
		c.Draining = func() bool { return false }
	}
	if c.PeerDraining == nil {
		c.PeerDraining = func(ring.NodeID) bool { return false }
	}
	if c.Avoided == nil {
		c.Avoided = func(ring.NodeID) bool { return false }
	}
	if c.OneWay == nil {
		c.OneWay = func(ring.NodeID) bool { return false }
	}
	if c.DownFor == nil {
		c.DownFor = func(ring.NodeID) time.Duration { return 0 }
	}
	if c.LeaderOrder == nil {
		c.LeaderOrder = func() *leaders.Order { return nil }
	}
	if c.Mutual == nil {
		c.Mutual = c.Up
	}
	if c.Command == nil {
		c.Command = func(context.Context, string, wire.Call) ([]byte, error) {
			return nil, wire.Errorf(wire.Unavailable, "this host has no router")
		}
	}
	if c.Rates == nil {
		c.Rates = func() (in, out int64) { return 0, 0 }
	}
	if c.GCWatermarks == nil {
		c.GCWatermarks = noWatermarks{}
	}
	if c.ByService == nil {
		c.ByService = sameForAll{c.GCWatermarks, c.KeepsFrom}
	}
	if c.Registry == nil {
		c.Registry = noRegistry{}
	}
	c.NoLeases = c.NoLeases || c.Off.Has(fastpath.Leases)
	c.SealTimeout = cmp.Or(c.SealTimeout, 2*time.Second)
	c.StallTime = cmp.Or(c.StallTime, time.Minute)
	c.ChunkBytes = cmp.Or(c.ChunkBytes, 128<<10)
	c.HintBytes = cmp.Or(c.HintBytes, 64<<20)
	c.SettleTime = cmp.Or(c.SettleTime, 5*time.Second)
	c.SweepEvery = cmp.Or(c.SweepEvery, time.Minute)
	c.CompareEvery = cmp.Or(c.CompareEvery, 10*time.Minute)
	c.CompareBytes = cmp.Or(c.CompareBytes, 16<<20)
	c.WatermarkLag = cmp.Or(c.WatermarkLag, time.Minute)
	c.RepairPatience = cmp.Or(c.RepairPatience, 30*time.Second)
	return c
}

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

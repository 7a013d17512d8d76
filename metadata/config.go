package metadata

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/platform/datadir"
	"github.com/ringcore/ringcore/metadata/ring"
)

// Config says how a Store runs. Dir, Self, Listener, Dial and Caller are required.
type Config struct {
	Dir       string // the cluster's folder: raft/ and state.json lie in it; made if missing
	ClusterID string // checked against what is found; "" for any
	Self      Member // this node: id, name, addresses, incarnation

	// Marks tells raft's folder from an older copy of it. Without it, only damage and loss are noticed.
	Marks *datadir.Marks

	Capabilities []Capability // of this node, besides Metadata; Self.Caps has their Claims
	Deaths       []string     // what the other members read with Member.Deaths
	// Notes, if not nil, returns what the other members read with Member.Notes. Declare commits a change of them.
	Notes func(*State) []string

	// Listener brings raft's connections from other members; the Store closes it.
	Listener net.Listener
	// Dial opens a raft connection to a member and verifies whom it has reached.
	Dial   func(ctx context.Context, node ring.NodeID) (net.Conn, error)
	Caller Caller
	Up     func(ring.NodeID) bool // whether a node can probably be reached; all can if nil
	Mutual func(ring.NodeID) bool // whether it can also connect to this one; Up if nil

	// Used asks the members that are up which partitions they have used, under a ring as new as st's, and returns the
	// answers within seconds. Without it all partitions move by transfers.
	Used func(ctx context.Context, st *State) map[ring.NodeID][]ring.Partition

	// VoterPatience is for how long a voter may be silent before another member votes in
	// its place, if one can and the other voters are a majority: 30 s if zero, for ever
	// if negative. It stays a member, and keeps what it owns.
	VoterPatience time.Duration
	Timing        Timing       // LAN if zero
	Logger        *slog.Logger // slog.Default() if nil

	// Now returns the cluster's time, and whether it has lasted long enough to end something by it; time.Now if nil.
	Now func() (now time.Time, sure bool)

	// Publishing, if not nil, is called with each new State just before it becomes visible, one at a time. It
	// must neither block nor call the Store.
	Publishing func(*State)

	Failpoint func(wire.Failpoint) error // test hook; see wire.Failpoint
	// BeforeWrite is a test hook, called before each write to raft's log file. It may delay the write or fail it.
	BeforeWrite func(path string) error
	// SnapshotAfter is a test hook. If it is not 0, raft takes a snapshot within seconds of so many entries, and keeps as many.
	SnapshotAfter uint64
	// Applied is a test hook, called with the index and term of each committed command before it is applied.
	Applied func(index, term uint64)

	disk func(raftDisk) raftDisk // test hook that wraps the disk; may be nil
}

// raftDisk is where raft keeps its log, its term and its vote: one file.
type raftDisk interface {
	raft.LogStore
	raft.StableStore
}

// Caller carries requests to other nodes. Any goroutine calls it.
type Caller interface {
	// Call sends one request and waits for its reply, until ctx ends. What the other
	// node answered as an error is a *wire.Error; any other error means that the
	// answer is unknown. epoch goes into the header.
	Call(ctx context.Context, node ring.NodeID, op wire.Op, epoch uint64, body []byte) (reply []byte, err error)
}

// Timing is a profile of waits.
type Timing uint8

// The profiles.
const (
	LAN  Timing = iota // nodes on machines of one network
	Fast               // nodes of one process or machine: tests, dev clusters
)

// waits are the durations of a profile.
type waits struct {
	heartbeat time.Duration // leader silence after which a voter starts an election
	lease     time.Duration // time without a quorum after which a leader steps down
	commit    time.Duration // longest delay until a follower learns of a commit
	rpc       time.Duration // for one answer of another node
	hold      time.Duration // longest hold of a watch; bounds the age of LeaderContact outside raft
	tick      time.Duration // interval of the leader's control loops
	hung      time.Duration // a leader whose log is not written for so long gives up leadership
	stalled   time.Duration // how long a transfer waits for a down node, and a vote for a listener that does not catch up
	snapshot  time.Duration // interval of raft's snapshot check
}

func (t Timing) waits() waits {
	if t == Fast {
		return waits{
			heartbeat: time.Second, lease: 700 * time.Millisecond, commit: 5 * time.Millisecond,
			rpc: 2 * time.Second, hold: 100 * time.Millisecond, tick: 50 * time.Millisecond,
			stalled: 3 * time.Second, hung: 2 * time.Second, snapshot: 20 * time.Second,
		}
	}
	return waits{
		heartbeat: time.Second, lease: 500 * time.Millisecond, commit: 20 * time.Millisecond,
		rpc: 5 * time.Second, hold: 150 * time.Millisecond, tick: 100 * time.Millisecond,
		stalled: 10 * time.Second, hung: 3 * time.Second, snapshot: 2 * time.Minute,
	}
}

// withDefaults fills in what zero stands for.
func (c Config) withDefaults() Config {
	if c.Up == nil {
		c.Up = func(ring.NodeID) bool { return true }
	}
	if c.Used == nil {
		c.Used = func(context.Context, *State) map[ring.NodeID][]ring.Partition { return nil }
	}
	if c.Mutual == nil {
		c.Mutual = c.Up
	}
	c.VoterPatience = cmp.Or(c.VoterPatience, 30*time.Second)
	c.Logger = cmp.Or(c.Logger, slog.Default())
	return c
}

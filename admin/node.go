package admin

import (
	"context"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Node is the backend of the API. Its methods must be safe for concurrent use. A *wire.Error
// reaches the client with its code; other errors are reported as internal.
type Node interface {
	Views
	Changes
	Plans
	Buckets
	Transferring
	Insights
	Observer
	Signals
	Logs
	Backups
	Users
}

// Views are the read-only operations. They use this node's metadata, without a raft round trip.
type Views interface {
	Ring(ctx context.Context) (RingView, error)
	Members(ctx context.Context) ([]MemberView, error) // ordered by name
	Transfers(ctx context.Context) (TransfersView, error)
	// Status returns the state of the cluster. The caller runs Assess on it.
	Status(ctx context.Context) (StatusView, error)
	// Preflist is the preference list of a key: n slots, primaries in slot order, then
	// fallbacks. It is shorter than n if there are not so many nodes. n = 0 means
	// as many as the cluster has replicas.
	Preflist(ctx context.Context, bucket string, key []byte, n int) ([]PreflistEntry, error)
	// Services lists the services and their replica counts, ordered by name.
	Services(ctx context.Context) ([]ServiceView, error)
	// Capabilities lists the capabilities and the members' support for them, ordered by name.
	Capabilities(ctx context.Context) ([]CapabilityView, error)
	// Repairs is the history of repairs on the members that are up.
	Repairs(ctx context.Context) (RepairsView, error)
}

// Changes act on the cluster. They return when the change is committed, or with
// wire.Maybe or wire.Deadline if ctx ends while it may still happen.
type Changes interface {
	// Join joins the seed's cluster: at once with req.Commit, else staged in that cluster's plan.
	Join(ctx context.Context, req JoinRequest) error
	// Drain announces that this node is about to stop, or with on false withdraws that. It returns
	// when that is committed and another voter leads, if there is one. It also waits until other replicas
	// lead its exact partitions; if they cannot, it fails and the node stays draining.
	Drain(ctx context.Context, on bool) error
	// Repair begins to compare every record of the partitions asked for on all their
	// replicas, and returns at once.
	Repair(ctx context.Context, req RepairRequest) (RepairStarted, error)
}

// Buckets reads and changes bucket properties.
type Buckets interface {
	// Buckets lists the buckets with custom properties, ordered by name.
	Buckets(ctx context.Context) ([]BucketView, error)
	Bucket(ctx context.Context, name string) (wire.BucketProps, error)
	// SetBucket applies the fields set in change, and returns all properties.
	SetBucket(ctx context.Context, name string, change wire.BucketChange) (wire.BucketProps, error)
}

// Signals reports this node's readiness, events and metrics.
type Signals interface {
	Name() string
	// Ready reports whether this node serves, with the individual checks.
	Ready() (bool, []Check)
	// Events subscribes to what happens from now on. The channel is closed when ctx
	// ends, when the node closes, or when the subscriber has fallen behind; see Hub.
	Events(ctx context.Context) <-chan Event
	// Metrics is a snapshot of the node's counters and gauges.
	Metrics() []Metric
}

// RingView is the answer to GET /v1/ring. Owners and Gens have one entry for each
// partition.
type RingView struct {
	ClusterID  string     `json:"cluster_id"`
	Epoch      uint64     `json:"epoch"`
	Partitions int        `json:"partitions"`
	Replicas   int        `json:"replicas"` // target number of replicas per partition
	Owners     [][]string `json:"owners"`   // node names in slot order; the first is the owner
	Gens       []uint64   `json:"gens"`

	ExactBuckets bool `json:"exact_buckets,omitempty"` // buckets are exact unless their properties say otherwise
	HashTags     bool `json:"hash_tags,omitempty"`     // keys with a {tag} are placed by it

	Pending map[int][]string `json:"pending,omitempty"` // by partition: the list when all transfers are done, where it differs
}

// MemberView is one entry of the answer to GET /v1/members.
type MemberView struct {
	Name         string `json:"name"`
	ID           string `json:"id"`
	Status       string `json:"status"` // joining, valid, leaving, exiting, down or left
	Up           bool   `json:"up"`     // as this node sees it
	Addr         string `json:"addr"`
	HTTP         string `json:"http"`
	RESP         string `json:"resp"` // empty if it does not listen
	Zone         string `json:"zone"`
	Weight       int    `json:"weight"`
	Owned        int    `json:"owned"`         // partitions whose first slot it holds
	Slots        int    `json:"slots"`         // replica slots that it holds
	PendingOwned int    `json:"pending_owned"` // partitions that it will own when all transfers are done
	PendingSlots int    `json:"pending_slots"`
	Voter        bool   `json:"voter"`
	Leader       bool   `json:"leader"`
	Draining     bool   `json:"draining,omitempty"` // about to stop: others coordinate in its place
	Version      string `json:"version"`            // the software version that it reports
	Release      int    `json:"release,omitempty"`  // the number of its release of Ringcore

	Capabilities []string `json:"capabilities"` // supported versions, as "name=newest" or "name=oldest-newest"

	Slow *SlowView `json:"slow,omitempty"` // set while it is much slower than its peers

	FinishingTasks int `json:"finishing_tasks,omitempty"` // only in status: the running tasks that its drain or leave waits for
}

// TransfersView is the answer to GET /v1/transfers.
type TransfersView struct {
	Active  []TransferView  `json:"active"`
	Waiting int             `json:"waiting"` // steps towards the target that have not begun
	Ended   []EndedView     `json:"ended"`   // newest first, a hundred at most
	Limits  LimitsView      `json:"limits"`
	Change  *ChangeProgress `json:"change,omitempty"` // absent when the ring is settled

	Resize          *ResizeView `json:"resize,omitempty"`           // absent unless one is under way
	ResizeCancelled string      `json:"resize_cancelled,omitempty"` // why the cluster has given the last one up
}

// ChangeProgress is the progress of all transfers that the latest change of the ring needs.
type ChangeProgress struct {
	Percent     float64 `json:"percent"`     // 0 to 100: of the bytes, or of the transfers if there is no data
	Bytes       int64   `json:"bytes"`       // bytes of keys and values transferred so far
	TotalBytes  int64   `json:"total_bytes"` // estimated from the sizes of the partitions
	BytesPerS   int64   `json:"bytes_per_s"` // over the last ten seconds
	RecordsPerS int64   `json:"records_per_s"`
	ETAS        int64   `json:"eta_s"` // seconds left; 0 if not known

	Transfers      int    `json:"transfers"` // those that are done
	TotalTransfers int    `json:"total_transfers"`
	WaitsFor       string `json:"waits_for,omitempty"` // what keeps the change from finishing, such as "a leader"
}

// TransferView is one transfer under way.
type TransferView struct {
	Session   string  `json:"session"`
	Kind      string  `json:"kind"` // move, swap, add, drop, hinted, exchange, repair, catch-up or clean
	Service   string  `json:"service"`
	Partition int     `json:"partition"`
	Slot      int     `json:"slot"`
	From      string  `json:"from"` // node names
	To        string  `json:"to"`
	Phase     string  `json:"phase"`
	Records   int64   `json:"records"`
	Bytes     int64   `json:"bytes"`
	Percent   float64 `json:"percent"` // 0 to 100
	BytesPerS int64   `json:"bytes_per_s"`
	ETAS      int64   `json:"eta_s"`             // seconds left; 0 if unknown
	StillS    int64   `json:"still_s,omitempty"` // seconds since the last progress
}

// PreflistEntry is one slot of a preference list.
type PreflistEntry struct {
	Partition int    `json:"partition"`
	Index     string `json:"index"` // the partition's index: a 160-bit number in decimal
	Slot      int    `json:"slot"`
	Node      string `json:"node"`              // name
	Role      string `json:"role"`              // primary or fallback
	For       string `json:"for,omitempty"`     // for a fallback, the node that it stands in for
	Service   string `json:"service,omitempty"` // absent for kv
}

// The roles of a PreflistEntry.
const (
	RolePrimary  = "primary"
	RoleFallback = "fallback"
)

// JoinRequest is the body of POST /v1/cluster/join.
type JoinRequest struct {
	Seed    string `json:"seed"`    // host:port, the --addr of any member
	Commit  bool   `json:"commit"`  // at once; else staged, for the cluster's plan
	Discard bool   `json:"discard"` // join even if this node holds data, and lose it
}

// Check is one thing that a node's readiness or the cluster's health depends on.
type Check struct {
	Name   string `json:"name"`
	OK     bool   `json:"ok"`
	Detail string `json:"detail,omitempty"` // human-readable detail, such as why the check fails
}

// readiness is the answer to GET /readyz.
type readiness struct {
	Ready  bool    `json:"ready"`
	Node   string  `json:"node"`
	Checks []Check `json:"checks"`
}

// The types of events.
const (
	EventRing     = "ring"
	EventMember   = "member"
	EventTransfer = "transfer"
	EventProgress = "progress"
)

// Event is one thing that happened, for GET /v1/events.
type Event struct {
	Type string // one of the types above
	Data any    // becomes one line of JSON; must not change after it was published
}

// Metric is one sample of a counter, a gauge or, with Steps, a histogram. Samples of one name
// have the same label names and help.
type Metric struct {
	Name    string // without the prefix ringcore_; a counter's ends in _total
	Help    string
	Counter bool // else a gauge
	Labels  map[string]string
	Value   float64

	Steps map[float64]uint64 // histogram: cumulative counts by upper bound
	Count uint64             // histogram: number of observations; Value is their sum
}

// ServiceView is one entry of the answer to GET /v1/services.
type ServiceView struct {
	Name     string   `json:"name"`
	Replicas int      `json:"replicas"`              // during a change, the new count
	Follows  bool     `json:"follows_cluster"`       // it has as many replicas as the cluster
	Waiting  []string `json:"waiting_for,omitempty"` // members that have not finished a change of its replicas or buckets, or its removal

	Nodes     []string `json:"nodes,omitempty"`      // members that run it
	Missing   []string `json:"missing_on,omitempty"` // members that do not
	Unserved  int      `json:"unserved,omitempty"`   // partitions in which no majority of its replicas is up and runs it
	Blocked   int      `json:"blocked,omitempty"`    // partitions that cannot move until it runs on all their nodes
	Removable bool     `json:"removable,omitempty"`  // no live member runs it, and all members support its removal
	Removed   bool     `json:"removed,omitempty"`    // it is listed only until all members have deleted its data

	UnknownFields string `json:"unknown_fields,omitempty"` // refuse or warn, for a write that cannot keep a stored field; empty for kv
}

// CapabilityView is one entry of the answer to GET /v1/capabilities: a versioned feature. Version 0
// means unsupported.
type CapabilityView struct {
	Name       string         `json:"name"`
	InUse      int            `json:"in_use"`                 // the version that the cluster uses
	Common     int            `json:"common"`                 // the newest version that all members support
	Lasting    bool           `json:"lasting"`                // its use can prevent a rollback
	Members    map[string]int `json:"members"`                // newest supported version, by member name
	HeldBackBy []string       `json:"held_back_by,omitempty"` // members that have committed a lower version than another, or than this node supports
}

// BucketView is one entry of the answer to GET /v1/buckets.
type BucketView struct {
	Bucket string `json:"bucket"`
	wire.BucketProps
}

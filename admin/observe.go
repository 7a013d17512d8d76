package admin

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ringcore/ringcore/admin/request"
	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Observer reports what has happened in the cluster, and reaches any member through this one.
type Observer interface {
	// EventLog returns all events that the cluster has kept, newest first.
	EventLog(ctx context.Context) (EventLogView, error)
	// History returns the samples after since of one member, or of all if node is empty.
	History(ctx context.Context, node string, since time.Time) (HistoryView, error)
	// Traffic describes the recent requests to one member, or to all if node is empty.
	Traffic(ctx context.Context, node string) (TrafficView, error)
	// Usage measures the buckets of the key/value service.
	Usage(ctx context.Context) (UsageView, error)
	// NodeLog returns the last entries of a member's log.
	NodeLog(ctx context.Context, node string, limit int) (NodeLogView, error)
	// DrainNode is Drain on the given member.
	DrainNode(ctx context.Context, node string, on bool) error
}

// EventsKept is the length of the event log.
const EventsKept = 1000

var eventKinds = []string{"down", "up", "restart", "leader", "commit", "member", "drain", "slow", "moves", "bucket", "user"}

// EventLogView is the answer to GET /v1/cluster/events.
type EventLogView struct {
	Events []ClusterEvent  `json:"events"`           // newest first
	Change *ChangeProgress `json:"change,omitempty"` // the change under way; it becomes one event when it ends
}

// ClusterEvent is one line of the event log.
type ClusterEvent struct {
	ID       string    `json:"id"`
	Time     time.Time `json:"time"`           // cluster time at which it was recorded
	Kind     string    `json:"kind"`           // down, up, restart, leader, commit, member, drain, slow, moves, bucket or user
	Severity string    `json:"severity"`       // info or warning
	Node     string    `json:"node,omitempty"` // the member that it is about
	Message  string    `json:"message"`
	By       string    `json:"by"` // the member that recorded it
}

// HistoryView is the answer to GET /v1/history.
type HistoryView struct {
	StepS  int           `json:"step_s"` // seconds between samples
	Nodes  []NodeHistory `json:"nodes"`
	Silent []string      `json:"silent"` // members that are down, too old or did not report
}

// NodeHistory is the last hour in which a node ran.
type NodeHistory struct {
	Node    string   `json:"node"`
	Samples []Sample `json:"samples"` // oldest first; none while the node was down
}

// Sample has the main figures of a node for one step of its history.
type Sample struct {
	At         time.Time `json:"at"` // the end of the step; the same on all nodes
	ReadsPerS  float64   `json:"reads_per_s"`
	WritesPerS float64   `json:"writes_per_s"`
	ErrorsPerS float64   `json:"errors_per_s"`
	P50US      int64     `json:"p50_us"` // 0 without requests
	P99US      int64     `json:"p99_us"`
	Queue      int64     `json:"queue"` // requests in flight
	CPU        float64   `json:"cpu"`   // cores used by the process
	Memory     int64     `json:"memory"`
	DiskFree   int64     `json:"disk_free"` // 0 if unknown
}

// NodeLogView is the answer to GET /v1/nodes/{node}/log.
type NodeLogView struct {
	Node    string     `json:"node"`
	Entries []LogEntry `json:"entries"` // oldest first
}

func (a *api) observerRoutes() []route {
	return []route{
		{"GET", "/v1/cluster/events", "the event log: failures, leaders, commits, moves, users", answer(a.getEventLog)},
		{"GET", "/v1/history", "an hour of each node's main figures", answer(a.getHistory)},
		{"GET", "/v1/traffic", "rates and errors by bucket, hot keys, slow requests", answer(a.getTraffic)},
		{"GET", "/v1/usage", "the buckets that have keys, and their sizes", answer(a.getUsage)},
		{"GET", "/v1/nodes/{node}/log", "the last entries of a member's log", answer(a.getNodeLog)},
		{"POST", "/v1/nodes/{node}/drain", "drains a member", a.postNodeDrain(true)},
		{"POST", "/v1/nodes/{node}/resume", "ends a member's drain", a.postNodeDrain(false)},
	}
}

func (a *api) getEventLog(r *http.Request) (any, error) {
	limit, err := request.Limit(r, 100, EventsKept)
	if err != nil {
		return nil, err
	}
	since, err := sinceParam(r)
	if err != nil {
		return nil, err
	}
	node, kind := r.URL.Query().Get("node"), r.URL.Query().Get("kind")
	if kind != "" && !slices.Contains(eventKinds, kind) {
		return nil, wire.Errorf(wire.BadRequest, "kind is %.40q: it can be %s", kind, strings.Join(eventKinds, ", "))
	}
	view, err := a.node.EventLog(r.Context())
	seesUsers := callerOf(r).session.May(auth.ClusterAdmin())
	events := slices.DeleteFunc(view.Events, func(e ClusterEvent) bool {
		return !e.Time.After(since) || node != "" && e.Node != node || kind != "" && e.Kind != kind || e.Kind == "user" && !seesUsers
	})
	view.Events = firstOf(events, limit)
	return view, err
}

// firstOf returns up to n items of list; never nil.
func firstOf[T any](list []T, n int) []T { return orEmpty(list[:min(len(list), n)]) }

// sinceParam reads the parameter since: a time, or how long ago. It is zero if absent.
func sinceParam(r *http.Request) (time.Time, error) {
	text := r.URL.Query().Get("since")
	if ago, err := time.ParseDuration(text); err == nil {
		return time.Now().Add(-ago.Abs()), nil
	}
	since, err := time.Parse(time.RFC3339, strings.ReplaceAll(text, " ", "+")) // an unescaped + arrives as a space
	if err != nil && text != "" {
		return since, wire.Errorf(wire.BadRequest, "since is %.40q: give a time such as 2027-01-01T00:00:00Z, or an age such as 15m", text)
	}
	return since, nil
}

func (a *api) getHistory(r *http.Request) (any, error) {
	since, err := sinceParam(r)
	if err != nil {
		return nil, err
	}
	view, err := a.node.History(r.Context(), r.URL.Query().Get("node"), since)
	view.Nodes = orEmpty(view.Nodes)
	view.Silent = orEmpty(view.Silent)
	return view, err
}

func (a *api) getNodeLog(r *http.Request) (any, error) {
	limit, err := request.Limit(r, 200, tailEntries)
	if err != nil {
		return nil, err
	}
	view, err := a.node.NodeLog(r.Context(), r.PathValue("node"), limit)
	view.Entries = orEmpty(view.Entries)
	return view, err
}

const (
	hotKeysShown = 20
	slowShown    = 100
)

// TrafficView is the answer to GET /v1/traffic. Rates are those of the last minute.
type TrafficView struct {
	Buckets []BucketTraffic `json:"buckets"`  // busiest first
	HotKeys []HotKey        `json:"hot_keys"` // busiest first
	Slow    []SlowRequest   `json:"slow"`     // newest first
	SlowMS  int64           `json:"slow_ms"`  // the latency from which a request is slow
	Silent  []string        `json:"silent"`   // members that are down, too old or did not report
}

// BucketTraffic counts the requests to a bucket in the last minute, over all protocols.
type BucketTraffic struct {
	Service    string  `json:"service"`
	Bucket     string  `json:"bucket"`
	Other      bool    `json:"other,omitempty"` // the sum of the buckets beyond the 256 that a node tracks; it has no names
	ReadsPerS  float64 `json:"reads_per_s"`
	WritesPerS float64 `json:"writes_per_s"`
	ErrorsPerS float64 `json:"errors_per_s"`
	Requests   uint64  `json:"requests"`
	Errors     uint64  `json:"errors"`               // a missing key, an unmet condition and a redirect are none
	LastError  string  `json:"last_error,omitempty"` // the code of a recent error
}

// Failing reports whether at least ten requests, and one in a hundred, have failed.
func (b BucketTraffic) Failing() bool { return b.Errors >= 10 && 100*b.Errors >= b.Requests }

// Failure describes b's errors for the health line.
func (b BucketTraffic) Failure() string {
	to := "bucket " + b.Bucket
	switch {
	case b.Other:
		to = "other buckets"
	case b.Bucket == "":
		to = "service " + b.Service
	case b.Service != codec.Service:
		to += " of service " + b.Service
	}
	return fmt.Sprintf("%d%% of requests to %s fail: %s", 100*b.Errors/max(b.Requests, 1), to, b.LastError)
}

// KeyName is the key of a request.
type KeyName struct {
	Service   string `json:"service"` // empty, like bucket, if the bucket is not tracked
	Bucket    string `json:"bucket"`
	Key       string `json:"key"`
	Encoding  string `json:"encoding,omitempty"`  // base64 if the key is not UTF-8
	Truncated bool   `json:"truncated,omitempty"` // key has only the first 128 bytes
}

// HotKey is a key that gets many requests.
type HotKey struct {
	KeyName
	PerS float64 `json:"per_s"` // estimated from a sample
}

// SlowRequest is a request that took long.
type SlowRequest struct {
	KeyName
	At   time.Time `json:"at"`   // when it ended
	Node string    `json:"node"` // the member that received it
	Op   string    `json:"op"`   // read or write
	MS   float64   `json:"ms"`
	Code string    `json:"code"` // ok, or an error code

	WaitedFor string `json:"waited_for,omitempty"` // the member that held it up, which may be the same
}

// UsageView is the answer to GET /v1/usage.
type UsageView struct {
	Buckets  []BucketUsage `json:"buckets"`  // by name
	Complete bool          `json:"complete"` // false if some partitions could not be read
}

// BucketUsage is the size of one copy of a bucket.
type BucketUsage struct {
	Bucket    string `json:"bucket"`
	Keys      int64  `json:"keys"`
	Bytes     int64  `json:"bytes"`     // of keys and values
	Estimated bool   `json:"estimated"` // extrapolated, since not all keys were counted
}

// ofBucket is something that only the readers of a bucket may see.
type ofBucket interface{ need() auth.Need }

func (b BucketTraffic) need() auth.Need { return needToRead(b.Service, b.Bucket) }
func (k KeyName) need() auth.Need       { return needToRead(k.Service, k.Bucket) }
func (b BucketUsage) need() auth.Need   { return needToRead(codec.Service, b.Bucket) }

// needToRead is the right to read a bucket. For untracked buckets, only unrestricted users have it.
func needToRead(service, bucket string) auth.Need {
	if service == codec.Service {
		return auth.Bucket(auth.Read, bucket)
	}
	return auth.Service(auth.Read, service)
}

// readable removes from list what r's caller may not see.
func readable[T ofBucket](r *http.Request, list []T) []T {
	session := callerOf(r).session
	return orEmpty(slices.DeleteFunc(list, func(x T) bool { return !session.May(x.need()) }))
}

func (a *api) getTraffic(r *http.Request) (any, error) {
	view, err := a.node.Traffic(r.Context(), r.URL.Query().Get("node"))
	view.Buckets = readable(r, view.Buckets)
	view.Silent = orEmpty(view.Silent)
	view.HotKeys = firstOf(readable(r, view.HotKeys), hotKeysShown)
	view.Slow = firstOf(readable(r, view.Slow), slowShown)
	return view, err
}

func (a *api) getUsage(r *http.Request) (any, error) {
	view, err := a.node.Usage(r.Context())
	view.Buckets = readable(r, view.Buckets)
	return view, err
}

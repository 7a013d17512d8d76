package admin

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/ringcore/ringcore/internal/auth"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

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
	Estimated bool   `json:"estimated"` // sampled, because it has over 1,000 keys in a partition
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
	view.Buckets, view.Silent = readable(r, view.Buckets), orEmpty(view.Silent)
	view.HotKeys, view.Slow = firstOf(readable(r, view.HotKeys), hotKeysShown), firstOf(readable(r, view.Slow), slowShown)
	return view, err
}

func (a *api) getUsage(r *http.Request) (any, error) {
	view, err := a.node.Usage(r.Context())
	view.Buckets = readable(r, view.Buckets)
	return view, err
}

package view

import (
	"cmp"
	"context"
	"encoding/base64"
	"maps"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
	"github.com/ringcore/ringcore/metadata/ring"
)

const (
	trafficPeriods = int(time.Minute/historyStep) - 1 // kept besides the current one
	slowKept       = 100
	hotSamples     = 4 // a key that was sampled fewer times may have been so by chance
)

// recentTraffic keeps the router's past periods.
type recentTraffic struct {
	mu      sync.Mutex
	periods []dataplane.Traffic
	slow    []dataplane.SeenRequest // they outlive their periods

	readings []methodReading // at the start of each period, the current one too
}

// oldestReading returns the counts of the methods about a minute ago.
func (t *recentTraffic) oldestReading() (r methodReading) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.readings) > 0 {
		r = t.readings[0]
	}
	return r
}

// noteMethods takes the reading for a period that begins now.
func (t *recentTraffic) noteMethods(r *dataplane.Router) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.readings = lastOf(append(t.readings, readMethods(r)), trafficPeriods+1)
}

// rotate ends the router's current period and returns it.
func (t *recentTraffic) rotate(r *dataplane.Router) dataplane.Traffic {
	t.noteMethods(r)
	t.mu.Lock()
	defer t.mu.Unlock()
	ended := r.NextTraffic()
	t.periods = lastOf(append(t.periods, ended), trafficPeriods)
	t.slow = lastOf(append(t.slow, ended.Slow...), slowKept)
	return ended
}

func lastOf[T any](list []T, n int) []T { return list[max(len(list)-n, 0):] }

// read returns the last minute's periods, the current one included, and the slow requests.
func (t *recentTraffic) read(r *dataplane.Router) (trafficWindow, []dataplane.SeenRequest) {
	t.mu.Lock()
	defer t.mu.Unlock()
	current := r.Traffic()
	return append(slices.Clone(t.periods), current), slices.Concat(t.slow, current.Slow)
}

// trafficWindow is one or more consecutive periods that end now.
type trafficWindow []dataplane.Traffic

func (w trafficWindow) seconds() float64 { return max(time.Since(w[0].Since).Seconds(), 1) }

func (w trafficWindow) buckets() []admin.BucketTraffic {
	var all []admin.BucketTraffic
	seconds := w.seconds()
	for _, period := range w {
		for _, b := range period.Buckets {
			all = append(all, admin.BucketTraffic{
				Service: b.Service, Bucket: b.Bucket, Other: b.Service == "",
				ReadsPerS: float64(b.Reads) / seconds, WritesPerS: float64(b.Writes) / seconds, ErrorsPerS: float64(b.Errors) / seconds,
				Requests: b.Reads + b.Writes, Errors: b.Errors, LastError: b.LastError.String(),
			})
		}
	}
	return sumBuckets(all)
}

// sumBuckets adds up the entries of each bucket, and puts the busiest first.
func sumBuckets(parts []admin.BucketTraffic) []admin.BucketTraffic {
	sums := make(map[dataplane.BucketID]admin.BucketTraffic)
	for _, b := range parts {
		id := dataplane.BucketID{Service: b.Service, Bucket: b.Bucket}
		sum := sums[id]
		if b.Errors == 0 {
			b.LastError = sum.LastError
		}
		b.ReadsPerS += sum.ReadsPerS
		b.WritesPerS += sum.WritesPerS
		b.ErrorsPerS += sum.ErrorsPerS
		b.Requests += sum.Requests
		b.Errors += sum.Errors
		sums[id] = b
	}
	return slices.SortedFunc(maps.Values(sums), func(a, b admin.BucketTraffic) int {
		return cmp.Or(cmp.Compare(b.Requests, a.Requests), cmp.Compare(a.Service, b.Service), cmp.Compare(a.Bucket, b.Bucket))
	})
}

func (w trafficWindow) hotKeys() (hot []admin.HotKey) {
	samples := make(map[dataplane.KeyID]int)
	requests := make(map[dataplane.KeyID]float64)
	for _, period := range w {
		var total uint64
		for _, b := range period.Buckets {
			total += b.Reads + b.Writes
		}
		for _, s := range period.Samples {
			samples[s.KeyID]++
			requests[s.KeyID] += float64(total) / float64(len(period.Samples))
		}
	}
	for id, n := range samples {
		if n >= hotSamples {
			hot = append(hot, admin.HotKey{KeyName: keyName(&id), PerS: requests[id] / w.seconds()})
		}
	}
	return hot
}

func keyName(id *dataplane.KeyID) admin.KeyName {
	head, truncated := id.Head()
	name := admin.KeyName{Service: id.Service, Bucket: id.Bucket, Key: string(head), Truncated: truncated}
	if !utf8.Valid(head) {
		name.Key = base64.StdEncoding.EncodeToString(head)
		name.Encoding = "base64"
	}
	if !utf8.ValidString(id.Bucket) { // JSON would change the name, perhaps to that of a bucket with other readers
		name.Service = ""
		name.Bucket = ""
	}
	return name
}

func (c *Cluster) ownTraffic() admin.TrafficView {
	window, slow := c.traffic.read(c.Router)
	view := admin.TrafficView{Buckets: window.buckets(), HotKeys: window.hotKeys()}
	for _, r := range slow {
		op := "read"
		if r.Write {
			op = "write"
		}
		view.Slow = append(view.Slow, admin.SlowRequest{
			KeyName: keyName(&r.KeyID), At: r.At.UTC(), Node: c.Self.Name, Op: op, MS: float64(r.Took.Milliseconds()), Code: r.Code.String(),
			WaitedFor: c.Name(cmp.Or(r.WaitedFor, c.Self.ID)),
		})
	}
	return view
}

// Traffic adds up the recent requests to one member, or to all.
func (v *View) Traffic(ctx context.Context, node string) (admin.TrafficView, error) {
	c, members, err := SelectMembers(v.node, node)
	if err != nil {
		return admin.TrafficView{}, err
	}
	reports, silent := AskMembers[admin.TrafficView](ctx, v.Report, c, members, Question{What: "traffic"})
	view := admin.TrafficView{SlowMS: dataplane.SlowRequest.Milliseconds(), Silent: silent}
	rates := make(map[admin.KeyName]float64)
	for _, r := range reports {
		view.Buckets = append(view.Buckets, r.Buckets...)
		view.Slow = append(view.Slow, r.Slow...)
		for _, k := range r.HotKeys {
			rates[k.KeyName] += k.PerS
		}
	}
	for name, rate := range rates {
		view.HotKeys = append(view.HotKeys, admin.HotKey{KeyName: name, PerS: rate})
	}
	view.Buckets = sumBuckets(view.Buckets)
	slices.SortFunc(view.HotKeys, func(a, b admin.HotKey) int { return cmp.Compare(b.PerS, a.PerS) })
	slices.SortFunc(view.Slow, func(a, b admin.SlowRequest) int { return b.At.Compare(a.At) })
	return view, nil
}

// failingBuckets returns the buckets with many errors, over all nodes.
func failingBuckets(nodes map[ring.NodeID]nodeStatus) []admin.BucketTraffic {
	var all []admin.BucketTraffic
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		all = append(all, nodes[id].Traffic...)
	}
	return slices.DeleteFunc(sumBuckets(all), func(b admin.BucketTraffic) bool { return !b.Failing() })
}

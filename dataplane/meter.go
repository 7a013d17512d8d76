package dataplane

import (
	"time"

	"github.com/ringcore/ringcore/dataplane/internal/meter"
)

type (
	// Requests are the statistics of one service's commands or queries.
	Requests = meter.Requests
	// Traffic describes the client requests of one period.
	Traffic = meter.Traffic
	// BucketID names a bucket of a service.
	BucketID = meter.BucketID
	// BucketCounts counts the requests to one bucket.
	BucketCounts = meter.BucketCounts
	// KeyID identifies a key within this process.
	KeyID = meter.KeyID
	// SeenRequest is a request that has ended.
	SeenRequest = meter.SeenRequest
	// Method names some of a service's commands or queries.
	Method = meter.Method
	// MethodRequests are the statistics of a Method.
	MethodRequests = meter.MethodRequests
)

// Constants of the statistics.
const (
	MeterBuckets = meter.Buckets     // the length of a latency histogram
	SlowRequest  = meter.SlowRequest // the latency from which a request is listed in Traffic.Slow
)

// BucketLimit is the upper end of bucket i of a latency histogram.
func BucketLimit(i int) time.Duration { return meter.BucketLimit(i) }

// Requests returns the statistics of every service since the start, in no order.
func (r *Router) Requests() []Requests { return r.routing.Meter.Requests() }

// CountMethods has the requests of a service counted by method too.
func (r *Router) CountMethods(service string, methods []Method) {
	r.routing.Meter.Split(service, methods)
}

// Methods returns the statistics of those methods since the start, in no order.
func (r *Router) Methods() []MethodRequests { return r.routing.Meter.Methods() }

// Traffic returns the current period so far. Nothing is collected before the first NextTraffic.
func (r *Router) Traffic() Traffic { return r.routing.Meter.Traffic() }

// NextTraffic begins a new period, and returns the one that it ends.
func (r *Router) NextTraffic() Traffic { return r.routing.Meter.NextTraffic() }

// UnderWay tells how many operations this node coordinates now, and the bytes of their keys and bodies.
func (r *Router) UnderWay() (operations, bytes int64) { return r.routing.UnderWay() }

// Repairs says what read repair has done since the start.
func (r *Router) Repairs() RepairCounts { return r.routing.Repairs() }

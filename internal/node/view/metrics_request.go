package view

import (
	"time"

	"github.com/ringcore/ringcore/admin"
	"github.com/ringcore/ringcore/dataplane"
)

// requestMetrics returns the counts and latencies of client requests, by service.
func requestMetrics(router *dataplane.Router) []admin.Metric {
	operations, bytes := router.UnderWay()
	all := []admin.Metric{
		gauge("requests_active", "Commands and queries that this node coordinates now.", float64(operations)),
		gauge("requests_active_bytes", "Bytes of the keys and bodies of active requests.", float64(bytes)),
	}
	for _, r := range router.Requests() {
		kind := kindOf(r.Query)
		for code, n := range r.Codes {
			m := counter("requests_total", "Client commands and queries answered, by result code.", float64(n))
			m.Labels = map[string]string{"service": r.Service, "kind": kind, "code": code.String()}
			all = append(all, m)
		}
		labels := map[string]string{"service": r.Service, "kind": kind}
		all = append(all, latencies("request_seconds", "Latency of client commands and queries.", labels, r.Seconds, &r.Buckets))
	}
	return all
}

// latencies makes a histogram of the meter's buckets, whose times add up to seconds.
func latencies(name, help string, labels map[string]string, seconds float64, buckets *[dataplane.MeterBuckets]uint64) admin.Metric {
	m := gauge(name, help, seconds)
	m.Labels = labels
	m.Steps = make(map[float64]uint64)
	for i, n := range buckets {
		m.Count += n
		if end := dataplane.BucketLimit(i); i%2 == 1 && end >= shortestStep && i < dataplane.MeterBuckets-1 {
			m.Steps[end.Seconds()] = m.Count
		}
	}
	return m
}

// shortestStep is the first bucket bound of the latency histograms; each later bound doubles.
const shortestStep = 64 * time.Microsecond

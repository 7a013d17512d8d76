package meter

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

func TestTrafficIsBounded(t *testing.T) {
	m := new(Meter)
	m.NextTraffic()
	const requests = 20_000
	for i := range requests {
		call := wire.Call{Bucket: fmt.Sprint(i), Key: make([]byte, 1000)}
		m.Record(7, "kv", wire.OpQuery, &call, []wire.Code{wire.OK, wire.NotFound, wire.Moved, wire.Overload}[i%4], nil, time.Duration(i)*time.Millisecond, Wait{})
	}
	got := m.NextTraffic()
	var reads, failed uint64
	for _, b := range got.Buckets {
		reads, failed = reads+b.Reads, failed+b.Errors
	}
	if reads != requests || failed != requests/4 || len(got.Buckets) > trafficBuckets+1 {
		t.Errorf("%d reads and %d errors in %d buckets", reads, failed, len(got.Buckets))
	}
	if len(got.Slow) != trafficSlow || slices.ContainsFunc(got.Slow, func(s SeenRequest) bool { return s.Took.Milliseconds() < requests-trafficSlow }) {
		t.Errorf("the %d slow requests are not the slowest", len(got.Slow))
	}
	if !slices.ContainsFunc(got.Samples, func(s SeenRequest) bool { return s.Took.Milliseconds() > requests/2 }) {
		t.Error("the sample has only early requests")
	}
	if head, truncated := got.Samples[0].Head(); len(head) != trafficKeySize || !truncated {
		t.Errorf("kept %d bytes of a long key, truncated %v", len(head), truncated)
	}
	if next := m.Traffic(); len(next.Buckets) > 0 {
		t.Errorf("the next period begins with %v", next.Buckets)
	}
}

func TestTrafficNeitherAllocatesNorWaits(t *testing.T) {
	m := new(Meter)
	m.NextTraffic()
	record := func() {
		m.Record(7, "kv", wire.OpCommand, &wire.Call{Bucket: "b", Key: []byte("k")}, wire.Deadline, nil, SlowRequest, Wait{})
	}
	if n := testing.AllocsPerRun(1000, record); n != 0 {
		t.Errorf("%v allocations per request", n)
	}
	m.traffic.Load().mu.Lock()
	record() // hangs if it waits
}

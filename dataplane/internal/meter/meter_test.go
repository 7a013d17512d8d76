package meter

import (
	"testing"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

func TestMeterBuckets(t *testing.T) {
	for _, d := range []time.Duration{
		0, time.Microsecond, 2 * time.Microsecond, 3 * time.Microsecond, 4 * time.Microsecond, 5 * time.Microsecond, 6 * time.Microsecond,
		99 * time.Microsecond, time.Millisecond, 767 * time.Millisecond, time.Second, 8 * time.Second,
	} {
		i := BucketOf(d)
		if d >= BucketLimit(i) || i > 0 && d < BucketLimit(i-1) {
			t.Errorf("%v is in bucket %d, which ends at %v", d, i, BucketLimit(i))
		}
	}
	if i := BucketOf(time.Hour); i != Buckets-1 {
		t.Errorf("an hour is in bucket %d", i)
	}
}

// TestMeterCounts: every operation is counted once, with its service and kind, by its end and time.
func TestMeterCounts(t *testing.T) {
	m := &Meter{}
	m.Record(7, "kv", wire.OpCommand, new(wire.Call), wire.OK, nil, time.Millisecond, Wait{})
	m.Record(7, "kv", wire.OpCommand, new(wire.Call), wire.Overload, nil, 3*time.Millisecond, Wait{})
	m.Record(7, "kv", wire.OpQuery, new(wire.Call), wire.NotFound, nil, time.Microsecond, Wait{})
	m.Record(8, "counter", wire.OpQuery, new(wire.Call), wire.OK, nil, -time.Second, Wait{})
	all := m.Requests()
	if len(all) != 3 {
		t.Fatalf("%+v", all)
	}
	for _, x := range all {
		count := uint64(0)
		for _, n := range x.Buckets {
			count += n
		}
		switch {
		case x.Service == "counter" || x.Query:
			if count != 1 || x.Failed() != 0 || x.Buckets[0] != 1 {
				t.Errorf("%+v", x)
			}
		case count != 2 || x.Failed() != 1 || x.Codes[wire.Overload] != 1 || x.Seconds < 0.00399 || x.Seconds > 0.00401:
			t.Errorf("%+v", x)
		}
	}
	if n := testing.AllocsPerRun(100, func() { m.Record(7, "kv", wire.OpQuery, new(wire.Call), wire.OK, nil, time.Millisecond, Wait{}) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

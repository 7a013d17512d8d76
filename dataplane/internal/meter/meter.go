package meter

import (
	"maps"
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
)

// Buckets is how many buckets of times Requests have: two for each power of two of microseconds, the first below 1.5 µs,
// the last from 12.6 s on. A percentile read from them is at most a quarter off.
const Buckets = 48

// Requests are the statistics, since the start, of one service's commands or queries from
// clients and this process. A forwarded request is counted at the node that first received it.
type Requests struct {
	Service string
	Query   bool // else commands
	Codes   map[wire.Code]uint64
	Seconds float64         // total latency
	Buckets [Buckets]uint64 // latency histogram; see BucketLimit
}

// Failed returns the number of errors, not counting "not found" and "condition not met".
func (r *Requests) Failed() (n uint64) {
	for code, of := range r.Codes {
		if code != wire.OK && code != wire.NotFound && code != wire.Unmet {
			n += of
		}
	}
	return n
}

// BucketLimit is the upper end of a bucket's times; the last one takes all that are longer.
func BucketLimit(i int) time.Duration {
	whole := time.Microsecond << (i/2 + 1)
	if i%2 == 0 {
		return whole * 3 / 4
	}
	return whole
}

// BucketOf is the bucket of a time.
func BucketOf(d time.Duration) int {
	us := uint64(max(d.Microseconds(), 1))
	i := 2 * (bits.Len64(us) - 1) // the power of two that it lies in
	if high := bits.Len64(us) - 2; high >= 0 && us>>high&1 == 1 {
		i++ // the upper half of it
	}
	return min(i, Buckets-1)
}

// Meter counts operations that have ended. The zero value is ready, and it is safe for concurrent use.
type Meter struct {
	mu sync.Mutex                          // held to add a kind
	of atomic.Pointer[map[kind]*kindMeter] // replaced whole; nil while there is none

	traffic atomic.Pointer[trafficMeter] // the current period
}

type kind struct {
	service uint32
	op      wire.Op
}

type kindMeter struct {
	name    string // of the service
	codes   [256]atomic.Uint64
	nanos   atomic.Uint64
	buckets [Buckets]atomic.Uint64

	methods atomic.Pointer[[]*methodMeter] // see Split
}

// note counts an operation that ended with code after took, and returns the code that it counts as: a declared
// error below status 500 is an answer like Unmet, and no failure.
func (k *kindMeter) note(body []byte, code wire.Code, reply []byte, took time.Duration) wire.Code {
	declared := declaredIn(code, reply)
	if m := k.method(body); m != nil {
		m.note(code, declared, took)
	}
	if declared != nil && declared.Status < 500 {
		code = wire.Unmet
	}
	k.codes[code].Add(1)
	k.time(took)
	return code
}

func (k *kindMeter) time(took time.Duration) {
	k.nanos.Add(uint64(max(0, took)))
	k.buckets[BucketOf(took)].Add(1)
}

// find returns the meter of a kind. Its service must be registered, or the map would grow without bound.
func (m *Meter) find(of kind, name string) *kindMeter {
	if known := m.of.Load(); known != nil {
		if k := (*known)[of]; k != nil {
			return k
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	kinds := map[kind]*kindMeter{}
	if known := m.of.Load(); known != nil {
		maps.Copy(kinds, *known)
	}
	if kinds[of] == nil {
		kinds[of] = &kindMeter{name: name}
		m.of.Store(&kinds)
	}
	return kinds[of]
}

// Requests returns the statistics of every service and kind that has had requests, in no order.
// The counters are not read atomically as a set.
func (m *Meter) Requests() []Requests {
	known := m.of.Load()
	if known == nil {
		return nil
	}
	var all []Requests
	for of, k := range *known {
		all = append(all, k.requests(of.op == wire.OpQuery))
	}
	return all
}

func (k *kindMeter) requests(query bool) Requests {
	x := Requests{Service: k.name, Query: query, Codes: make(map[wire.Code]uint64), Seconds: time.Duration(k.nanos.Load()).Seconds()}
	for code := range k.codes {
		if n := k.codes[code].Load(); n > 0 {
			x.Codes[wire.Code(code)] = n
		}
	}
	for i := range k.buckets {
		x.Buckets[i] = k.buckets[i].Load()
	}
	return x
}

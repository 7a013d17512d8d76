package meter

import (
	"hash/maphash"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// SlowRequest is the latency from which a request is listed in Traffic.Slow.
const SlowRequest = 100 * time.Millisecond

// Bounds of one period of Traffic.
const (
	trafficBuckets  = 256 // size of the hash table of buckets
	trafficProbes   = 16
	trafficNameSize = 1 << 10
	trafficKeySize  = 128
	trafficSamples  = 256 // size of the reservoir of keys
	trafficOneIn    = 16  // one of that many requests is offered to the reservoir
	trafficSlow     = 20  // the slowest requests are kept
)

// Traffic describes the client requests that this node received in one period.
type Traffic struct {
	Since   time.Time
	Buckets []BucketCounts
	Samples []SeenRequest // a uniform sample
	Slow    []SeenRequest
}

// BucketID names a bucket of a service. The zero value stands for all that did not fit in the table.
type BucketID struct{ Service, Bucket string }

// BucketCounts counts the requests to one bucket.
type BucketCounts struct {
	BucketID
	Reads, Writes, Errors uint64
	LastError             wire.Code
}

// KeyID identifies a key within this process, in a fixed size.
type KeyID struct {
	BucketID
	head [trafficKeySize]byte
	size int
	hash uint64
}

// Head returns the beginning of the key, and whether there is more.
func (k *KeyID) Head() (head []byte, truncated bool) {
	return k.head[:min(k.size, len(k.head))], k.size > len(k.head)
}

// SeenRequest is a request that has ended.
type SeenRequest struct {
	KeyID
	At    time.Time
	Took  time.Duration
	Write bool
	Code  wire.Code

	WaitedFor ring.NodeID // as Wait.For
}

// Wait says where the time of a request went.
type Wait struct {
	Transit time.Duration // before this node read it, beyond what is usual for its connection
	For     ring.NodeID   // the node that held it up afterwards; "" for this one
}

var trafficSeed = maphash.MakeSeed()

// trafficMeter collects one period of Traffic. Requests never wait for it, and only the first one
// to each bucket allocates.
type trafficMeter struct {
	since   time.Time
	buckets [trafficBuckets]atomic.Pointer[bucketMeter]
	other   bucketMeter
	offered atomic.Uint64 // to the reservoir

	mu      sync.Mutex // a request that finds it held is not kept
	samples [trafficSamples]SeenRequest
	slow    [trafficSlow]SeenRequest
}

type bucketMeter struct {
	id                    BucketID
	reads, writes, errors atomic.Uint64
	lastError             atomic.Uint32
}

// Record counts a client request that has ended.
func (m *Meter) Record(service uint32, name string, op wire.Op, call *wire.Call, code wire.Code, reply []byte, took time.Duration, wait Wait) {
	code = m.find(kind{service, op}, name).note(call.Body, code, reply, took)
	t := m.traffic.Load()
	if t == nil || op == wire.OpQuery && codec.QueryFeed.Is(call.Body) && name == codec.Service { // polls would look like hot keys
		return
	}
	b := t.bucket(name, call.Bucket)
	write := op != wire.OpQuery
	b.count(write, code)
	place := t.reservoirPlace()
	if wait.Transit > took {
		wait.For = ""
	}
	took += wait.Transit
	if place >= trafficSamples && took < SlowRequest || !t.mu.TryLock() {
		return
	}
	defer t.mu.Unlock()
	r := SeenRequest{At: time.Now(), Took: took, Write: write, Code: code, WaitedFor: wait.For}
	r.BucketID = b.id
	r.size = len(call.Key)
	r.hash = maphash.Bytes(trafficSeed, call.Key)
	copy(r.head[:], call.Key)
	if place < trafficSamples {
		t.samples[place] = r
	}
	fastest := &t.slow[0]
	for i := range t.slow {
		if t.slow[i].Took < fastest.Took {
			fastest = &t.slow[i]
		}
	}
	if took >= max(SlowRequest, fastest.Took) {
		*fastest = r
	}
}

// reservoirPlace draws the index in t.samples of a request. It is out of range for most.
func (t *trafficMeter) reservoirPlace() uint64 {
	if rand.Uint32()%trafficOneIn != 0 {
		return trafficSamples
	}
	n := t.offered.Add(1)
	if n <= trafficSamples {
		return n - 1
	}
	return rand.Uint64N(n)
}

func (t *trafficMeter) bucket(service, name string) *bucketMeter {
	if len(name) > trafficNameSize {
		return &t.other
	}
	hash := maphash.String(trafficSeed, name)
	for i := range uint64(trafficProbes) {
		slot := &t.buckets[(hash+i*i)%trafficBuckets]
		if slot.Load() == nil {
			slot.CompareAndSwap(nil, &bucketMeter{id: BucketID{service, strings.Clone(name)}})
		}
		if b := slot.Load(); b.id.Bucket == name && b.id.Service == service {
			return b
		}
	}
	return &t.other
}

func (b *bucketMeter) count(write bool, code wire.Code) {
	if write {
		b.writes.Add(1)
	} else {
		b.reads.Add(1)
	}
	switch code {
	case wire.OK, wire.NotFound, wire.Unmet:
	case wire.Moved, wire.Stale, wire.Behind, wire.OwnerUp, wire.ShuttingDown: // the client goes to another node
	default:
		b.lastError.Store(uint32(code))
		b.errors.Add(1)
	}
}

// Traffic returns the current period so far. Nothing is collected before the first NextTraffic.
func (m *Meter) Traffic() Traffic { return m.traffic.Load().snapshot() }

// NextTraffic begins a new period, and returns the one that it ends.
func (m *Meter) NextTraffic() Traffic {
	return m.traffic.Swap(&trafficMeter{since: time.Now()}).snapshot()
}

func (t *trafficMeter) snapshot() Traffic {
	if t == nil {
		return Traffic{}
	}
	all := Traffic{Since: t.since, Buckets: t.other.appendCounts(nil)}
	for i := range t.buckets {
		if b := t.buckets[i].Load(); b != nil {
			all.Buckets = b.appendCounts(all.Buckets)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	all.Samples = occupied(t.samples[:])
	all.Slow = occupied(t.slow[:])
	return all
}

func (b *bucketMeter) appendCounts(to []BucketCounts) []BucketCounts {
	c := BucketCounts{BucketID: b.id, Errors: b.errors.Load()} // first, so that they never exceed the requests
	c.Reads = b.reads.Load()
	c.Writes = b.writes.Load()
	c.LastError = wire.Code(b.lastError.Load())
	if c.Reads+c.Writes == 0 {
		return to
	}
	return append(to, c)
}

func occupied(places []SeenRequest) (used []SeenRequest) {
	for i := range places {
		if !places[i].At.IsZero() {
			used = append(used, places[i])
		}
	}
	return used
}

package calls

import (
	"bytes"
	"slices"

	"github.com/ringcore/ringcore/vnodes"
	"github.com/ringcore/ringcore/vnodes/host/internal/hidden"
)

const (
	maxLaneBytes  = 64 << 10
	maxCacheBytes = 256 << 10
	// cacheOverhead is the size that a lane or a call counts for, besides its keys and values.
	cacheOverhead = 128
)

// LaneCache has the ends of a partition's lanes in memory, so that its leader need not scan for calls that it has just
// written. Its owner must pass every write to Note, or else call Reset. The zero value is empty.
type LaneCache struct {
	lanes map[hidden.Lane]*cachedLane
	bytes int
}

// cachedLane is all calls of a lane from a key on, in their order.
type cachedLane struct {
	from  []byte
	calls []cachedCall
	bytes int
}

type cachedCall struct{ key, value []byte }

func (c cachedCall) size() int { return cacheOverhead + len(c.key) + len(c.value) }

func (l *cachedLane) find(key []byte) (int, bool) {
	return slices.BinarySearchFunc(l.calls, key, func(c cachedCall, key []byte) int { return bytes.Compare(c.key, key) })
}

func (l *cachedLane) write(key []byte, r vnodes.Record) {
	i, found := l.find(key)
	if found {
		l.bytes -= l.calls[i].size()
		l.calls = slices.Delete(l.calls, i, i+1)
	}
	if !r.Deleted() {
		l.calls = slices.Insert(l.calls, i, cachedCall{key, r.Value})
		l.bytes += l.calls[i].size()
	}
	const keptRoom = 8
	if len(l.calls) == 0 && cap(l.calls) > keptRoom {
		l.calls = nil
	}
}

// Reset empties the cache.
func (c *LaneCache) Reset() { *c = LaneCache{} }

// Note takes a write of any record, whose bytes must not change afterwards. It may be repeated.
func (c *LaneCache) Note(key []byte, r vnodes.Record) {
	name := key[:hidden.LaneSize(key)]
	l := c.lanes[hidden.Lane(name)]
	if l == nil || bytes.Compare(key, l.from) < 0 {
		return
	}
	c.bytes -= l.bytes
	l.write(key, r)
	if l.bytes > maxLaneBytes {
		delete(c.lanes, hidden.Lane(name))
		return
	}
	c.grow(l.bytes)
}

func (c *LaneCache) grow(size int) {
	c.bytes += size
	if c.bytes > maxCacheBytes {
		c.Reset()
	}
}

// Scan calls fn with the calls of a lane from a key on, until it returns false. If the cache may lack some of those, Scan
// does nothing and reports false.
func (c *LaneCache) Scan(lane hidden.Lane, from []byte, fn func(key []byte, r vnodes.Record) bool) (cached bool) {
	l := c.lanes[lane]
	if l == nil || bytes.Compare(from, l.from) < 0 {
		return false
	}
	first, _ := l.find(from)
	for _, call := range l.calls[first:] {
		if !fn(call.key, vnodes.Record{Value: call.value}) {
			break
		}
	}
	return true
}

// Fill runs a scan of the records of one lane. If fn lets that reach the lane's end, the cache keeps the calls.
func (c *LaneCache) Fill(lane hidden.Lane, records Scan, from []byte, fn func(key []byte, r vnodes.Record) bool) error {
	l := &cachedLane{from: bytes.Clone(from), bytes: cacheOverhead + len(from)}
	complete := true
	err := records(from, func(key []byte, r vnodes.Record) bool {
		more := fn(key, r)
		complete = complete && more && l.bytes+len(key)+len(r.Value) <= maxLaneBytes
		if complete && !r.Deleted() {
			key, r.Value = CloneBoth(key, r.Value)
			l.write(key, r)
		}
		return more
	})
	if err != nil || !complete {
		return err
	}
	if c.lanes == nil {
		c.lanes = make(map[hidden.Lane]*cachedLane)
	}
	if shorter := c.lanes[lane]; shorter != nil {
		c.bytes -= shorter.bytes
	}
	c.lanes[lane] = l
	c.grow(l.bytes)
	return nil
}

package kv

import (
	"bytes"
	"cmp"
	"context"
	"math/bits"
	"slices"

	"github.com/ringcore/ringcore/dataplane/wire"
	"github.com/ringcore/ringcore/internal/memory"
	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// A scan walks the ring once, in hash order. Its whole state is in the cursor: the next position, and the
// width of the range that the last step read. So any node can continue it, and a key that exists
// throughout is returned exactly once.
//
//	bits 6 to 49: position, of 2^44 | bits 0 to 5: log2 of the width
//
// A resize moves the keys with a {tag} within their old partition, so a scan that meets one steps back to that
// partition's start, and repeats keys. For that the cursors of a ring that has had n resizes are
//
//	2^50 + (position × 45 + log2 of the width) × 9 + n - 1
//
// A cursor has at most 53 bits, so it survives clients that store numbers as floats. 0 is both the start
// and the end.
//
// Records are stored in key order, so a step reads its whole partition, however narrow its range. To keep
// a scan linear, a step therefore takes half a partition if one reply can hold that. Only the first is
// always short.
const (
	scanBits     = 44
	scanEnd      = uint64(1) << scanBits
	scanExpBits  = 6
	scanResized  = scanEnd << scanExpBits // the lowest cursor of a resized ring
	scanResizes  = 9                      // from the fewest partitions to the most
	scanShift    = 64 - scanBits          // from a hash's upper 64 bits to a position
	scanMinKeys  = 1024                   // a step returns up to that many keys, however few are asked for
	scanMaxCount = 100_000
	scanMaxBytes = 2 << 20 // of keys beyond those asked for
)

type scanCursor struct {
	position uint64 // below scanEnd
	exp      uint64 // at most scanBits
	resizes  int    // of the ring in which the keys before position were listed
}

func parseScanCursor(c uint64, r *ring.Ring) (scanCursor, error) {
	s := scanCursor{position: c >> scanExpBits, exp: c & (1<<scanExpBits - 1)}
	if c == 0 {
		s.exp = partitionExp(r.Q())
	} else if c >= scanResized {
		c -= scanResized
		s = scanCursor{position: c / scanResizes / (scanBits + 1), exp: c / scanResizes % (scanBits + 1), resizes: int(c%scanResizes) + 1}
	}
	if s.position >= scanEnd || s.exp > scanBits || s.resizes > len(r.Policy.Resizes) {
		return s, wire.Errorf(wire.BadRequest, "invalid cursor")
	}
	return s.in(r), nil
}

// in returns the cursor from which a scan of r finds all keys that s has not passed.
func (s scanCursor) in(r *ring.Ring) scanCursor {
	if all := r.Policy.Resizes; s.resizes < len(all) {
		s.position &^= 1<<partitionExp(all[s.resizes].From) - 1
		s.resizes = len(all)
	}
	return s
}

// partitionExp is log2 of the width of one of q partitions.
func partitionExp(q int) uint64 { return scanBits - uint64(bits.Len(uint(q))-1) }

// window returns the range of the next step.
func (s scanCursor) window(bucket string, count, q int) scanWindow {
	w := scanWindow{bucket: bucket, from: s.position, end: min(s.position+1<<s.exp, scanEnd), least: max(count, scanMinKeys)}
	w.most = w.least
	if s.exp < partitionExp(q) {
		w.most = scanMaxCount
		w.end = min(w.end, (s.position|(1<<partitionExp(q)-1))+1) // within one partition
	}
	return w
}

func (s scanCursor) encode() uint64 {
	if s.position >= scanEnd {
		return 0
	}
	if s.resizes > 0 {
		return scanResized + (s.position*(scanBits+1)+s.exp)*scanResizes + uint64(s.resizes-1)
	}
	return s.position<<scanExpBits | s.exp
}

// Scan returns about count or more keys of a bucket, and the next cursor. Start with cursor 0; a returned
// 0 means that the scan is done.
func (k *KV) Scan(ctx context.Context, bucket string, cursor uint64, count int, o Options) (keys [][]byte, next uint64, err error) {
	r := k.cluster.Ring()
	s, err := parseScanCursor(cursor, r)
	if err != nil {
		return nil, 0, err
	}
	ctx, cancel := o.bound(ctx, defaultCoverTimeout)
	defer cancel()
	count = min(max(count, 1), scanMaxCount)
	for len(keys) < count && s.position < scanEnd {
		w := s.window(bucket, count, r.Q())
		full := w.end
		err := k.scanStep(ctx, &w, r.Q(), o)
		if now := k.cluster.Ring(); now.Q() != r.Q() { // the step has asked for the wrong partitions
			r = now
			s = s.in(now)
			continue
		}
		if err != nil {
			return nil, 0, err
		}
		for i := range w.keys {
			keys = append(keys, w.keys[i].key)
		}
		switch {
		case w.end < full:
			s.exp = max(s.exp, 1) - 1
		case len(w.keys) == 0 && w.from == 0: // the bucket is almost empty, and each step costs round trips
			s.exp = scanBits
		case len(w.keys) < count:
			doublings := bits.Len(uint(count / max(len(w.keys), 1))) // until a step is likely to have count keys
			s.exp = min(s.exp+uint64(max(doublings, 2)), scanBits)
		}
		s.position = w.end
	}
	return keys, s.encode(), nil
}

// scanStep fills w. An incomplete answer is an error: a key left out would never be seen.
func (k *KV) scanStep(ctx context.Context, w *scanWindow, q int, o Options) error {
	c := codec.Cover{
		Op: codec.CoverKeys, Bucket: w.bucket, Q: uint16(q),
		From: w.from << scanShift, To: w.end<<scanShift - 1, // the end of the ring wraps to the largest number
	}
	account := memory.AccountOf(ctx)
	charged := 0
	cover, err := k.list(ctx, &c, o, func(e *Entry) error {
		w.add(e.Key, c.Position(uint16(e.Partition), codec.RecordKey(w.bucket, e.Key))>>scanShift)
		more := max(w.bytes-charged, 0)
		charged += more
		return account.Grow(more)
	})
	w.trim(w.limit())
	return whole(&cover, err)
}

// scanWindow collects the keys at positions from up to end. If there are more
// than its limit, it moves end down and keeps the first of them.
type scanWindow struct {
	bucket      string
	from, end   uint64
	least, most int // bounds of its limit
	keys        []scanKey
	bytes       int // of keys
}

type scanKey struct {
	position uint64
	key      []byte
}

func (w *scanWindow) add(key []byte, x uint64) {
	if x < w.from || x >= w.end {
		return
	}
	w.keys = append(w.keys, scanKey{x, bytes.Clone(key)})
	w.bytes += len(key)
	if len(w.keys) > 2*w.limit() {
		w.trim(w.limit())
	}
}

// limit is how many keys w keeps.
func (w *scanWindow) limit() int {
	average := w.bytes/max(len(w.keys), 1) + 1
	return min(max(scanMaxBytes/average, w.least), w.most)
}

// trim keeps about the first n keys: all that share a position, or none of them.
func (w *scanWindow) trim(n int) {
	slices.SortFunc(w.keys, func(a, b scanKey) int { return cmp.Compare(a.position, b.position) })
	if len(w.keys) <= n {
		return
	}
	w.end = w.keys[n-1].position + 1
	for n < len(w.keys) && w.keys[n].position < w.end {
		n++
	}
	for _, dropped := range w.keys[n:] {
		w.bytes -= len(dropped.key)
	}
	w.keys = w.keys[:n]
}

// whole returns the error of a listing that must be complete.
func whole(c *Coverage, err error) error {
	if err == nil && !c.Complete {
		return wire.Errorf(wire.Unavailable, "%d partitions cannot be reached: %v", len(c.Missing), c.Missing)
	}
	return err
}

package client

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ringcore/ringcore/metadata/ring"
	"github.com/ringcore/ringcore/vnodes/kv/codec"
)

// Session adds read-your-writes and monotonic reads to a Client, even with R: One and across node
// failures. It is safe for concurrent use and needs no Close.
//
// For each key, a Session remembers which versions it has read, and its own writes that no read has returned yet. A
// read first uses the quorum of its options. If the reply is older than what the Session remembers, it reads again from
// a majority. If that is still older, it reads from all replicas, and returns their answer. If it cannot reach enough
// replicas for that, the read fails, for example with ErrQuorum.
//
// Writes always wait for a majority of the key's own replicas, not counting stand-ins (fallbacks). If the cluster keeps
// only one replica of each key, a Session adds nothing, and behaves like the plain Client.
//
// A Session remembers up to 1 MiB, which is a few thousand keys. Beyond that it forgets the least recently
// used. From then on it reads every key that it does not remember from a majority, so it still sees its own
// writes, but no longer promises monotonic reads for a key that it has forgotten.
type Session struct {
	client *Client
	most   int // byte limit of young, and so of old

	mu      sync.Mutex // held for a few instructions
	writes  uint64     // the number of writes so far, plus one
	young   map[ring.Hash]memory
	old     map[ring.Hash]memory // the previous young, without the keys used since
	bytes   int                  // of young
	evicted bool                 // some keys were evicted
}

// sessionBytes is the size of each of a Session's two cache generations.
const (
	sessionBytes = 512 << 10
	memoryBytes  = 160 // about what a memory takes, without its dots
)

// memory is what a Session knows of a key.
type memory struct {
	seen  codec.Context // of all reads together
	until uint64        // when seen's last value expires, in ms; 0 for never, 1 if it has no value
	wrote uint64        // the number of the newest write that no read has shown; 0 if there is none
	id    uint64        // the id of the write that wrote numbers; 0 if it is not known, or there are several
}

// Session returns a new Session. It is cheap to create.
func (c *Client) Session() *Session {
	return &Session{client: c, most: sessionBytes, writes: 1, young: map[ring.Hash]memory{}}
}

// strength is how many replicas a read consults.
type strength uint8

const (
	asAsked    strength = iota // as many replicas as the options say
	byMajority                 // a majority of the replicas
	byAll                      // all replicas that can be read
)

// sessionRead is a key that is being read.
type sessionRead struct {
	i     int // its place in the batch
	hash  ring.Hash
	known memory // when the read began
	began uint64 // Session.writes when the read began
	by    strength
	o     ReadOptions // the caller's options, raised to the strength by
}

// Get is [Client.Get] with the Session's guarantees.
func (s *Session) Get(ctx context.Context, bucket string, key []byte, o ReadOptions) (Object, error) {
	ctx, cancel := s.client.bound(ctx, o.Timeout)
	defer cancel()
	var got Result
	s.read(ctx, bucket, [][]byte{key}, &o, func(_ int, r *codec.Result, err error) { got.set(r, err) })
	return got.Object, got.Err
}

// GetMany is [Client.GetMany] with the Session's guarantees. If the replies for some keys are older than what the
// Session has already seen, those keys are read again from more replicas, in a further batch. o.Timeout starts anew for
// that batch.
func (s *Session) GetMany(ctx context.Context, bucket string, keys [][]byte, o ReadOptions) ([]Result, error) {
	results := make([]Result, len(keys))
	failed := failures{n: len(keys)}
	s.read(ctx, bucket, keys, &o, func(i int, r *codec.Result, err error) {
		results[i].set(r, err)
		failed.add(i, err)
	})
	return results, failed.asError()
}

// read reads keys until each answer is good enough for the Session. each is called once per key.
func (s *Session) read(ctx context.Context, bucket string, keys [][]byte, o *ReadOptions, each func(i int, r *codec.Result, err error)) {
	n := s.client.view.Load().ring.N
	todo := make([]sessionRead, len(keys))
	for i, key := range keys {
		todo[i] = s.begin(i, ring.HashKey(bucket, key), o, n)
	}
	for len(todo) > 0 {
		var again []sessionRead
		at := func(k int) ([]byte, *ReadOptions) { return keys[todo[k].i], &todo[k].o }
		s.client.readMany(ctx, bucket, len(todo), o.Timeout, at, func(k int, r *codec.Result, err error) {
			x := &todo[k]
			switch {
			case err != nil && x.o.PR != o.PR:
				each(x.i, nil, fmt.Errorf("read what the session has seen or written: %w", err))
			case err != nil:
				each(x.i, nil, err)
			case x.known.satisfied(r, x.by, time.Now()):
				s.learn(x, r)
				each(x.i, r, nil)
			default:
				x.ask(x.by+1, o, n)
				again = append(again, *x)
			}
		})
		todo = again
	}
}

// begin starts the read of a key, and picks its initial strength.
func (s *Session) begin(i int, hash ring.Hash, o *ReadOptions, n int) sessionRead {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := sessionRead{i: i, hash: hash, known: s.recall(hash), began: s.writes}
	switch {
	case n == 1:
		x.by = byAll
		x.o = *o
	case x.known.wrote != 0 && x.known.id == 0:
		x.ask(byMajority, o, n) // no other answer will do
	default:
		x.ask(asAsked, o, n)
	}
	return x
}

// ask sets the read's strength to by, or higher if o asks for more. n is the number of replicas.
func (x *sessionRead) ask(by strength, o *ReadOptions, n int) {
	x.o = *o
	x.by = by
	switch by {
	case byMajority:
		x.o.PR = majorityAtLeast(o.PR, n)
	case byAll:
		x.o.PR = All
	}
	switch x.o.PR { // o may ask for more than by
	case Majority:
		x.by = max(by, byMajority)
	case All:
		x.by = byAll
	}
}

// majorityAtLeast is q, or Majority if that is more.
func majorityAtLeast(q Quorum, n int) Quorum {
	if q == All || q < Majority && int(q) > ring.Majority(n) {
		return q
	}
	return Majority
}

// satisfied reports whether r, read with strength by, is no older than m.
func (m *memory) satisfied(r *codec.Result, by strength, now time.Time) bool {
	switch {
	case by == byAll:
		return true
	case m.wrote != 0 && by == asAsked && (m.id == 0 || !r.Shows(m.id)):
		return false
	case r.Context().Includes(m.seen):
		return true
	}
	// A deleted or expired key is eventually collected, with its context. Its absence then matches
	// what was seen.
	return m.until != 0 && m.until <= codec.Expiry(now) && !r.Exists()
}

// learn remembers what the read x has shown.
func (s *Session) learn(x *sessionRead, r *codec.Result) {
	seen := r.Context()
	until := untilWhen(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.recall(x.hash)
	if m.wrote <= x.began { // a write made while the read ran may be missing from it, and stays pending
		m.wrote = 0
		m.id = 0
	}
	switch {
	case seen.Includes(m.seen), x.by == byAll && m.seen == x.known.seen:
		m.seen = seen
		m.until = until
	case !m.seen.Includes(seen): // another read has been faster, and seen something else
		m.seen = m.seen.Join(seen)
		m.until = 0
	}
	s.keep(x.hash, m)
}

// untilWhen computes memory.until for r.
func untilWhen(r *codec.Result) uint64 {
	until := uint64(1)
	for _, v := range r.Values() {
		if v.Expires == 0 {
			return 0
		}
		until = max(until, v.Expires)
	}
	return until
}

// wrote remembers a write that was acknowledged, by its id if it has one.
func (s *Session) wrote(hash ring.Hash, id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writes++
	m := s.recall(hash)
	if m.wrote != 0 {
		id = 0
	}
	m.wrote = s.writes
	m.id = id
	s.keep(hash, m)
}

// recall returns what is known of a key. One that may have been evicted is assumed to have
// unread writes. mu is held.
func (s *Session) recall(hash ring.Hash) memory {
	if m, ok := s.young[hash]; ok {
		return m
	}
	if m, ok := s.old[hash]; ok {
		return m
	}
	if s.evicted {
		return memory{wrote: s.writes}
	}
	return memory{}
}

// keep remembers m, in young. mu is held.
func (s *Session) keep(hash ring.Hash, m memory) {
	before, ok := s.young[hash]
	if !ok {
		s.bytes += memoryBytes
	}
	s.bytes += len(m.seen.Dots) - len(before.seen.Dots)
	s.young[hash] = m
	delete(s.old, hash)
	if s.bytes > s.most {
		s.evicted = s.evicted || len(s.old) > 0
		s.old = s.young
		s.young = map[ring.Hash]memory{}
		s.bytes = 0
	}
}

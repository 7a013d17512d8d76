package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"hash/maphash"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/ringcore/ringcore/internal/httpguard"
)

// The data of a long event takes room while it is sent. Four rules keep readers that stall from holding others up:
//
//   - Events of similar size have a room of their own.
//   - Streams that send the same data share it, as one parcel.
//   - While a stream waits for a room, the readers that stall in it are disconnected.
//   - End users get rooms in round-robin order, however many streams each has.
const (
	smallChange  = 4 << 10  // bytes that a stream may hold without asking
	mediumChange = 64 << 10 // the longest data in the first room
	largeChange  = 1 << 20  // and in the second
	allChanges   = 8 << 20  // bytes in each of those two

	stallLimit = time.Second      // for a reader to take the next piece
	slowLimit  = 10 * time.Second // and to take all
)

// room bounds the bytes that streams are sending.
type room struct {
	size    int
	free    *semaphore.Weighted
	waiting atomic.Int32 // streams
	seed    maphash.Seed

	mu      sync.Mutex // guards parcels and their senders
	parcels map[parcelID]*parcel
}

func newRoom(size int) *room {
	return &room{size: size, free: semaphore.NewWeighted(int64(size)), seed: maphash.MakeSeed(), parcels: map[parcelID]*parcel{}}
}

// roomFor returns the room for size bytes; nil if they need none.
func (all *streamSet) roomFor(size int) *room {
	switch {
	case size <= smallChange:
		return nil
	case size <= mediumChange:
		return all.medium
	case size <= largeChange:
		return all.large
	}
	return all.huge
}

// share is a part of a room; the zero value is none.
type share struct {
	room  *room
	bytes int64
}

func (s share) release() {
	if s.room != nil {
		s.room.free.Release(s.bytes)
	}
}

// await waits for size bytes, or for the whole room if they are more. r may be nil.
func (r *room) await(ctx context.Context, size int) (share, error) {
	if r == nil {
		return share{}, nil
	}
	s := share{r, int64(min(size, r.size))}
	if r.free.TryAcquire(s.bytes) {
		return s, nil
	}
	r.waiting.Add(1)
	defer r.waiting.Add(-1)
	leave, err := httpguard.VisitOf(ctx).TakePlace(ctx, r, 1)
	if err != nil {
		return share{}, err
	}
	defer leave()
	if err := r.free.Acquire(ctx, s.bytes); err != nil {
		return share{}, err
	}
	return s, nil
}

// parcel is the data of an event, for all streams that send it.
type parcel struct {
	id      parcelID
	share   share
	senders int
	line    func() ([]byte, error) // the JSON in its form
}

// form says what a parcel makes of its JSON.
type form uint8

const (
	eventData   form = iota // one line
	wholeEvents             // an event for each entry of a stream
)

type parcelID struct {
	form form
	hash uint64
	size int
}

// pack returns the parcel of some JSON, which the caller must leave; nil if it finds no room. toLine makes one line of
// it. The parcel takes size bytes of r, which may be nil. The caller gives up held, which it has awaited or is zero.
func (r *room) pack(text []byte, toLine func([]byte) ([]byte, error), size int, held share) *parcel {
	return r.packAs(eventData, text, toLine, size, held)
}

// packAs is pack for a toLine that makes any form.
func (r *room) packAs(f form, text []byte, toLine func([]byte) ([]byte, error), size int, held share) *parcel {
	p := &parcel{id: parcelID{form: f}, senders: 1, line: sync.OnceValues(func() ([]byte, error) { return toLine(text) })}
	if held.room != r {
		held.release()
		held = share{}
	}
	if r == nil {
		return p
	}
	p.id = parcelID{f, maphash.Bytes(r.seed, text), len(text)}
	p.share = share{r, max(int64(min(size, r.size)), held.bytes)}

	r.mu.Lock()
	defer r.mu.Unlock()
	if same := r.parcels[p.id]; same != nil {
		held.release()
		same.senders++
		return same
	}
	if more := p.share.bytes - held.bytes; more > 0 && !r.free.TryAcquire(more) {
		held.release()
		return nil
	}
	r.parcels[p.id] = p
	return p
}

func asItIs(text []byte) ([]byte, error) { return text, nil }

func compact(text []byte) ([]byte, error) {
	line := bytes.NewBuffer(make([]byte, 0, len(text)))
	err := json.Compact(line, text)
	return line.Bytes(), err
}

// leave says that one of the senders is done with p.
func (p *parcel) leave() {
	r := p.share.room
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	p.senders--
	if p.senders == 0 {
		delete(r.parcels, p.id)
		p.share.release()
	}
}

// deliver writes the data of p between head and tail, and does not flush.
func (s stream) deliver(head string, p *parcel, tail string) error {
	line, err := p.line()
	if err != nil {
		return err
	}
	progress := func() {}
	if p.share.room != nil {
		w := watchStall(s.rc, s.conn, func(stalled, lasted time.Duration) bool {
			if p.share.room.waiting.Load() == 0 || stalled < stallLimit && lasted < slowLimit {
				return false
			}
			s.cancel()
			return true
		})
		defer w.stop()
		progress = w.progress
	}
	for _, part := range [][]byte{[]byte(head), line, []byte(tail)} {
		if err := s.write(part, progress); err != nil {
			return err
		}
	}
	return nil
}

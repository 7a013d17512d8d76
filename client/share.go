package client

import (
	"container/list"
	"context"
	"fmt"
	"hash/maphash"
	"sync"
	"time"

	"github.com/ringcore/ringcore/internal/waiting"
)

const (
	sharesFrom = linkInFlight / 4 // slots in use; a link with fewer does not count by key
	spillFrom  = linkInFlight / 2 // slots in use, from which queries also use the other connection
	shareLeast = 16               // slots that any key may have; beyond those it has a share of the free ones
)

var shareSeed = maphash.MakeSeed()

// keyShares keeps a busy key from taking all slots of a link. Its calls would only wait at their vnode, and those of all
// other keys would wait for them. So calls beyond a key's share wait here, in their order.
type keyShares struct {
	mu    sync.Mutex
	byKey map[uint64]keyShare
}

type keyShare struct {
	held    int
	waiting *list.List // of channels, each closed when its call may go; may be nil
}

func (k keyShare) hasRoom(free int) bool { return k.held < max(shareLeast, waiting.ShareFactor*free) }

func (k keyShare) hasWaiters() bool { return k.waiting != nil && k.waiting.Len() > 0 }

func shareOf(r *request) uint64 {
	return maphash.Bytes(shareSeed, r.call.Key) + uint64(r.service)<<8 + uint64(r.op)
}

// take counts a call for its key, when that has room. free is the link's free slots. Unless it fails, give must follow.
func (s *keyShares) take(ctx context.Context, key uint64, free int, patience time.Duration) (waited bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.byKey[key]
	if k.hasRoom(free) && !k.hasWaiters() {
		k.held++
		s.byKey[key] = k
		return false, nil
	}
	if k.waiting == nil {
		k.waiting = list.New()
		s.byKey[key] = k
	}
	admitted := make(chan struct{})
	place := k.waiting.PushBack(admitted)
	s.mu.Unlock()
	select {
	case <-admitted:
	case <-time.After(patience):
		err = errCrowded
	case <-ctx.Done():
		err = fmt.Errorf("%w: %w", errUnsent, ctx.Err())
	}
	s.mu.Lock()
	select {
	case <-admitted: // give has counted it
		return true, nil
	default:
		k.waiting.Remove(place)
		return true, err
	}
}

// give ends a call, and lets those go for which its key has room then.
func (s *keyShares) give(key uint64, free int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.byKey[key]
	k.held--
	for ; k.hasWaiters() && k.hasRoom(free); free-- {
		k.held++
		close(k.waiting.Remove(k.waiting.Front()).(chan struct{}))
	}
	if k.held == 0 {
		delete(s.byKey, key)
		return
	}
	s.byKey[key] = k
}

// orEmptier returns the link of the node's other line if that has more free slots than l, and else l. It dials until limit.
//
// The queries of one key run concurrently, unlike its commands. So one that waits for its key's share of a link loses time
// while the node is idle. A larger share would let a key whose queries hang stop all others. So queries use both connections.
func (l *link) orEmptier(ctx context.Context, other *line, limit time.Time) *link {
	second, err := other.connect(ctx, limit)
	if err != nil || second.freeSlots() <= l.freeSlots() {
		return l
	}
	return second
}
